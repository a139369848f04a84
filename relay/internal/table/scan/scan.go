// Package scan finds the due events of a plain table through its indexes, for MySQL and SQLite. A driver describes its
// table as SQL fragments (table.go), and a Scanner puts the statements together.
//
// There is no cursor. Each read asks for the oldest rows that are still new, so a row that commits late is simply there
// in a later read. Only a large backlog that the relay cannot send makes reads start higher up (floor.go).
//
// A read keeps these invariants:
//
//   - Retries and new rows are read in one statement, and so in one snapshot (statement.go).
//   - A batch is a prefix of the due rows in id order, so no row overtakes an earlier one of its key (batch.go).
//   - Rows that the relay cannot send are stepped over once, not in every read (floor.go).
//   - A row that blocks its key is reported no later than the next row of that key (blockers.go).
//
// A Scanner starts no goroutine, and is not safe for concurrent use.
package scan

import (
	"context"
	"database/sql"
	"math"
	"slices"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// DB is a database or a transaction.
type DB interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Scanner remembers what makes the next read of a table cheap. The zero value is ready to use.
type Scanner struct {
	// Clock paces the floor. It defaults to time.Now.
	Clock func() time.Time

	floor    floor
	keyless  []uint64 // busy rows without a key, which the relay hands back without saying so
	blocked  keyList
	sizer    sizer
	checkLow uint64 // the first row that may have begun to block its key since the last check
}

// read is the state of one call.
type read struct {
	*Table
	fetch      relay.Fetch
	began      time.Time
	page       int      // the LIMIT of each part
	busy       []uint64 // ascending
	remembered map[relay.RowID]sqlstore.Retry
	blocked    keyList

	window  window
	rows    []row
	horizon uint64 // every part has returned all its rows up to here
}

// Fetch implements relay.Store.Fetch, apart from writing claims. If it spends its time on rows that the relay cannot
// send, it returns no events and says that there are more.
func (s *Scanner) Fetch(ctx context.Context, db DB, t *Table, f relay.Fetch) (relay.Fetched, error) {
	r, err := s.begin(t, f)
	if err != nil {
		return relay.Fetched{}, err
	}
	if valid, err := s.search(ctx, db, r); !valid {
		return relay.Fetched{More: true}, err
	}
	batch, more := s.sizer.batch(r)
	got := relay.Fetched{Events: events(batch), More: more || r.window.end > 0}
	if got.Doubts, err = s.newBlockers(ctx, db, r, batch); err != nil {
		return relay.Fetched{}, err
	}
	for i := range batch {
		if batch[i].event.Key == nil {
			s.keyless = append(s.keyless, batch[i].number)
		}
	}
	return got, nil
}

// Peek reports whether a Fetch would return an event, and otherwise whether it would say that there are more.
func (s *Scanner) Peek(ctx context.Context, db DB, t *Table, f relay.Fetch) (due, more bool, err error) {
	r, err := s.begin(t, f)
	if err != nil {
		return false, false, err
	}
	r.page = 1
	valid, err := s.search(ctx, db, r)
	return len(r.rows) > 0, !valid || r.window.end > 0, err
}

// Own implements table.Scanner. What was stepped over may be in the new lanes.
func (s *Scanner) Own(ctx context.Context, _ []relay.OwnLane) error {
	s.sizer.leftOut = leftOut{}
	return s.Rescan(ctx)
}

// Rescan implements table.Scanner.
func (s *Scanner) Rescan(context.Context) error {
	s.floor, s.checkLow = floor{}, 0
	return nil
}

// Low implements table.Scanner. The index finds the oldest new row, so a lane's next owner needs no position.
func (s *Scanner) Low() string { return "" }

func (s *Scanner) now() time.Time {
	if s.Clock == nil {
		return time.Now()
	}
	return s.Clock()
}

func (s *Scanner) begin(t *Table, f relay.Fetch) (*read, error) {
	r := &read{Table: t, fetch: f, began: s.now(), page: s.sizer.page(f), remembered: t.Layout.Retries.Snapshot(), horizon: math.MaxUint64}
	r.busy = make([]uint64, 0, len(f.Busy)+len(r.remembered))
	for _, id := range f.Busy {
		n, err := t.IDs.Number(id)
		if err != nil {
			return nil, err
		}
		r.busy = append(r.busy, n)
	}
	for id, retry := range r.remembered {
		if n, _ := t.IDs.Number(id); retry.Dead || r.began.Before(retry.Due) {
			r.busy = append(r.busy, n)
		}
	}
	slices.Sort(r.busy)
	r.busy = slices.Compact(r.busy)

	if len(f.Blocked) > 0 {
		if !s.blocked.is(f.Blocked) {
			s.floor.near = false // A newly blocked key may have many rows.
			if err := s.blocked.set(t.IDs, f.Blocked); err != nil {
				return nil, err
			}
		}
		r.blocked = s.blocked
	}
	return r, s.lowerFloor(r)
}

// search reads one window after another until it has rows, reaches the end of the table or runs out of time. The rows
// are not valid if the table was replaced below the floor.
func (s *Scanner) search(ctx context.Context, db DB, r *read) (valid bool, err error) {
	for {
		if err := s.step(ctx, db, r); err != nil {
			s.floor.near = false // The statement may have timed out among many rows.
			return false, err
		}
		if len(r.rows) > 0 || r.window.end == 0 || !r.window.sweep && s.now().Sub(r.began) > slowRead {
			return s.checkAnchor(ctx, db, r.Table)
		}
	}
}

// step reads the next window of new rows, with the other rows that are due.
func (s *Scanner) step(ctx context.Context, db DB, r *read) (err error) {
	if !r.fetch.HeadsOnly {
		if r.window, err = s.nextWindow(ctx, db, r); err != nil {
			return err
		}
	}
	began, parts := s.now(), r.parts()
	selects := make([]string, len(parts))
	for n, p := range parts {
		selects[n] = r.selectEvents(n, p)
	}
	if len(parts) > 0 {
		err = s.collect(ctx, db, r, r.union(selects), len(parts)-1)
	}
	if err != nil || r.fetch.HeadsOnly {
		return err
	}
	found := slices.ContainsFunc(r.rows, func(row row) bool { return row.part == len(parts)-1 })
	ended := s.now()
	s.floor.advance(r.window, found, ended, ended.Sub(began))
	if found && r.window.probe {
		r.rows, r.horizon = nil, math.MaxUint64 // The next step returns them behind any late commits of their keys.
	}
	return nil
}
