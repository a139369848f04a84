package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
)

// A position claims that no row below it is pending. Truncating, recreating or restoring the table breaks that claim
// from the top down, so a fixed number of rows below the position is enough to test it. The test needs nothing but
// the rows, and therefore works for positions that any version saved.
const (
	checkRows  = 10_000          // rows below a position that are checked before it is used
	chunkRows  = 100_000         // rows per statement when the history is searched
	searchTime = 3 * time.Second // limit of that search for a count
	searchRows = 1_000_000       // settled rows after which it ends too, so that a count's cost does not grow with the history
)

// chunk describes the highest rows up to some id.
type chunk struct {
	rows        int
	first, last int64  // 0 without rows
	pending     *int64 // the lowest pending row
}

// chunkUpTo summarizes the last limit rows with an id from 1 to upTo.
func (s *tableDriver) chunkUpTo(ctx context.Context, upTo int64, limit int) (chunk, error) {
	return s.chunkWith(ctx, s.layout.is.Pending+" OR "+s.layout.overdue(), upTo, limit)
}

// chunkWith is chunkUpTo with the condition for pending rows.
func (s *tableDriver) chunkWith(ctx context.Context, pending string, upTo int64, limit int) (c chunk, err error) {
	l := s.layout
	err = s.query(ctx, fmt.Sprintf(`SELECT count(*), coalesce(min(x.id), 0), coalesce(max(x.id), 0), min(x.id) FILTER (WHERE x.pending)
		FROM (SELECT %[1]s::int8 AS id, (%[2]s) AS pending FROM %[3]s t WHERE %[1]s <= $1::int8 ORDER BY %[1]s DESC LIMIT %[4]d) x WHERE x.id > 0`,
		l.col(l.cols.ID, "int8"), pending, l.table, limit), []any{upTo}, &c.rows, &c.first, &c.last, &c.pending)
	if err != nil {
		return c, fmt.Errorf("check the rows below the read position: %w", err)
	}
	return c, nil
}

// dueIn lists the due rows of a chunk that only the cursor can find. Nil lanes means all lanes.
func (k *keeper) dueIn(ctx context.Context, c chunk, lanes []bool) ([]pgscan.Row, error) {
	if c.pending == nil {
		return nil, nil
	}
	l := k.store.layout
	where, args := byID(l.overdue()+" AND "+l.itsTime()), []any{*c.pending, c.last}
	if lanes != nil {
		where, args = where+" AND "+l.inLane(3), append(args, lanes)
	}
	due, err := k.rows(ctx, fmt.Sprintf("SELECT %[1]s::int8, %[2]s FROM %[3]s t WHERE %[1]s BETWEEN $1::int8 AND $2::int8 AND %[4]s ORDER BY %[1]s",
		l.col(l.cols.ID, "int8"), l.sweptColumns(), l.table, where), args...)
	if err != nil {
		return nil, fmt.Errorf("check the rows below the read position: %w", err)
	}
	return due, nil
}

// validate returns the cursor, or a lower one if the table contradicts it. unexplained, if not nil, drops the due
// rows that the caller expects below the cursor.
func (k *keeper) validate(ctx context.Context, cursor int64, lanes []bool, unexplained func([]pgscan.Row) []pgscan.Row) (int64, error) {
	if cursor <= 0 {
		return cursor, nil
	}
	c, err := k.store.chunkUpTo(ctx, cursor, checkRows)
	if err != nil {
		return 0, err
	}
	due, err := k.dueIn(ctx, c, lanes)
	if err != nil {
		return 0, err
	}
	if unexplained != nil {
		due = unexplained(due)
	}
	if len(due) > 0 {
		return k.stepBack(ctx, due[0].ID-1)
	}
	// Ids above the last row may be issued again, and moving back over them costs nothing.
	return c.last, nil
}

// stepBack finds a cursor to replace a stale one: the start of the first long run of settled rows from upTo down.
// Anything below that is left to the sweep.
func (k *keeper) stepBack(ctx context.Context, upTo int64) (int64, error) {
	for {
		c, err := k.store.chunkUpTo(ctx, upTo, k.long)
		switch {
		case err != nil || c.rows < k.long:
			return 0, err
		case c.pending == nil:
			return c.first - 1, nil
		}
		upTo = *c.pending - 1
	}
}

// revalidate checks the cursor of a running store. It must not run during a read.
func (k *keeper) revalidate(ctx context.Context, busy []int64) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	s := k.store
	if err := s.reader.sentinel.place(ctx, s); err != nil {
		return err
	}
	view := s.scanner.View()
	valid, err := k.validate(ctx, view.Cursor, view.Lanes.Filter(), func(due []pgscan.Row) []pgscan.Row {
		return slices.DeleteFunc(k.unknown(due), func(r pgscan.Row) bool {
			_, inFlight := slices.BinarySearch(busy, r.ID) // it may have been marked since the query
			return inFlight
		})
	})
	if err != nil {
		return err
	}
	if valid < view.Cursor {
		k.rewind(ctx, valid)
	}
	s.reader.sentinel.tripped = false
	return nil
}

// followSequence has newly issued ids looked up while they fall below the cursor, which a row with an explicit id
// can pull ahead of the sequence. cursor must have been read before last.
func (k *keeper) followSequence(ctx context.Context, cursor, last int64) error {
	s, seen := k.store, k.seen.Load()
	if (k.ahead || cursor > last) && last > seen && !s.layout.gapless {
		if seen == 0 {
			seen = max(last-chunkRows, 0)
		}
		var writers *pgscan.Locks
		if err := s.db.tx(ctx, s.reader.askLocks(&writers)); err != nil {
			return err
		}
		s.scanner.Watch(pgscan.Spans{{Lo: seen + 1, Hi: last}}, writers.Holders())
	}
	k.ahead = cursor > last
	return nil
}

// Rescan makes the following calls of Fetch return due rows below the read position too, such as one that an
// operator set back to NEW. Without an index on the status it reads the whole table. It must not run during a Fetch
// or while events are in flight.
func (s *tableDriver) Rescan(ctx context.Context) error {
	if err := s.checkVisible(ctx, 0); err != nil {
		return err
	}
	view := s.scanner.View()
	lanes, upTo := view.Lanes, view.Cursor
	if lanes.Empty() || s.layout.gapless {
		return nil
	}
	var lowest int64
	if s.layout.statusIndex {
		var err error
		if lowest, _, err = s.keeper.lowestNew(ctx, lanes.Filter()); err != nil {
			return err
		}
	}
	var missed []pgscan.Row
	for upTo > lowest {
		c, err := s.chunkUpTo(ctx, upTo, chunkRows)
		if err != nil {
			return err
		}
		due, err := s.keeper.dueIn(ctx, c, lanes.Filter())
		if err != nil {
			return err
		}
		if due = s.keeper.unknown(due); len(due) > 0 {
			missed = due
		}
		upTo = c.first - 1
	}
	if len(missed) > 0 {
		s.scanner.Rewind(missed[0].ID - 1)
	}
	return nil
}

// lowestPending lowers the id from which pending rows are counted to the first one below it. A relay counts for
// every scrape and has its sweep, so it stops at the first chunk without any. sure is false if it reached a limit.
func (s *tableDriver) lowestPending(ctx context.Context, low int64) (_ int64, sure bool, err error) {
	began := time.Now()
	for upTo, settled := max(low, 1)-1, 0; upTo > 0; {
		if time.Since(began) > searchTime || settled > searchRows {
			return low, false, nil
		}
		c, err := s.chunkWith(ctx, s.layout.overdue(), upTo, chunkRows)
		if err != nil {
			return 0, false, err
		}
		if c.pending != nil {
			low = *c.pending
		} else {
			settled += c.rows
		}
		if c.rows < chunkRows || c.pending == nil && !s.options.ReadOnly {
			break
		}
		upTo = c.first - 1
	}
	return low, true, nil
}
