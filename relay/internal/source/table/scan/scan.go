// Package scan finds the due events of a plain table through its indexes, for MySQL and SQLite. A driver describes its
// table as SQL fragments (table.go), and a Scanner puts the statements together.
//
// There is no cursor. Each read asks for the oldest rows that are still new, so a row that commits late is simply there
// in a later read. It leaves out only ranges of ids in which no such row can appear (skips.go).
//
// A read keeps these invariants:
//
//   - Retries and new rows are read in one statement, and so in one snapshot (statement.go).
//   - A batch is a prefix of the due rows in sending order, so no row overtakes an earlier one of its key (batch.go). That
//     is id order, except that a scheduled row stands at its due time (schedule.go).
//   - A row that is dated ahead is read in its place too, and then holds back its key (package keyhold).
//   - Rows that the relay cannot send are stepped over once, not in every read (survey.go).
//   - A row that blocks its key is reported no later than the next row of that key (blockers.go).
//
// A Scanner starts no goroutine, and is not safe for concurrent use.
package scan

import (
	"cmp"
	"context"
	"database/sql"
	"math"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// DB is a database or a transaction.
type DB interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
	QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row
}

// Scanner remembers what makes the next read of a table cheap. The zero value is ready to use.
type Scanner struct {
	// Clock paces the survey. It defaults to time.Now.
	Clock func() time.Time
	// Limits default to DefaultLimits.
	Limits Limits

	skips     skips
	survey    survey
	blocked   keyList
	sizer     sizer
	blockers  blockerCheck
	scheduled bool // the last read met a scheduled row that is due
	fullReads int  // So many more reads go without probes; see readUnion.
}

// read is the state of one call.
type read struct {
	*Table
	fetch      event.Fetch
	rule       schedule.Rule
	began      time.Time
	page       int      // the LIMIT of each part
	timedPage  int      // the LIMIT of the part for scheduled rows
	busy       []uint64 // ascending
	remembered map[event.RowID]sqlstore.Retry
	blocked    keyList

	skips     skips
	byDueTime bool // scheduled rows are read in a part of their own

	rows          []row
	horizon       uint64 // every part in id order has returned all its rows up to here
	moreScheduled bool   // the part for scheduled rows has not returned them all
}

// Fetch implements event.Store.Fetch, apart from writing claims. If it spends its time on rows that the relay cannot
// send, it returns no events and says that there are more.
func (s *Scanner) Fetch(ctx context.Context, db DB, t *Table, f event.Fetch) (event.Fetched, error) {
	r, err := s.begin(t, f)
	if err != nil {
		return event.Fetched{}, err
	}
	if valid, err := s.search(ctx, db, r); !valid {
		return event.Fetched{More: true}, err
	}
	batch, more := s.batch(r)
	got := event.Fetched{Events: events(batch), More: more}
	if got.Doubts, err = s.newBlockers(ctx, db, r, batch); err != nil {
		return event.Fetched{}, err
	}
	return got, nil
}

// Peek reports whether a Fetch would return an event, and otherwise whether it would say that there are more.
func (s *Scanner) Peek(ctx context.Context, db DB, t *Table, f event.Fetch) (due, more bool, err error) {
	r, err := s.begin(t, f)
	if err != nil {
		return false, false, err
	}
	defer func(z sizer) { s.sizer = z }(s.sizer) // One row of each part says nothing about the sizes in a batch.
	r.page, r.timedPage = 1, 1
	valid, err := s.search(ctx, db, r)
	return len(r.rows) > 0, !valid, err
}

// Own implements table.Scanner. What was stepped over may be in the new lanes.
func (s *Scanner) Own(ctx context.Context, _ []event.OwnLane) error {
	s.sizer.leftOut = leftOut{}
	return s.Rescan(ctx)
}

// Rescan implements table.Scanner.
func (s *Scanner) Rescan(context.Context) error {
	s.skips, s.survey, s.blockers = skips{}, survey{}, blockerCheck{}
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

func (s *Scanner) limits() Limits { return cmp.Or(s.Limits, DefaultLimits) }

func (s *Scanner) begin(t *Table, f event.Fetch) (*read, error) {
	f = t.Layout.Lookahead.Begin(f)
	r := &read{Table: t, fetch: f, rule: t.Layout.Rule, began: s.now(), page: s.sizer.page(f), remembered: t.Layout.Retries.Snapshot(), horizon: math.MaxUint64}
	r.timedPage = s.sizer.page(event.Fetch{Limit: max(f.Limit, schedule.MinPage), MaxBytes: f.MaxBytes})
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

	changed := !s.blocked.is(f.Blocked)
	if changed {
		s.survey.quiet = false // A newly blocked key may have many rows.
		if err := s.blocked.set(t.IDs, f.Blocked); err != nil {
			return nil, err
		}
	}
	r.blocked = s.blocked
	return r, s.reopen(r, changed)
}

// search reads the due rows in one statement. They are not valid if its time went into the survey instead, or if the table
// was replaced where rows are skipped.
func (s *Scanner) search(ctx context.Context, db DB, r *read) (valid bool, err error) {
	return s.readParts(ctx, db, r, func(parts []part) error { return s.readUnion(ctx, db, r, parts) })
}

// readParts has readAll fill r.rows. Most tables have no scheduled rows, so these get their own part only once a read in id
// order has met one. That read is then repeated.
func (s *Scanner) readParts(ctx context.Context, db DB, r *read, readAll func([]part) error) (valid bool, err error) {
	if unfinished, err := s.findSkips(ctx, db, r); err != nil {
		return false, err
	} else if unfinished {
		_, err = s.checkAnchor(ctx, db, r.Table)
		return false, err
	}
	r.skips = s.skips
	r.byDueTime = r.Scheduled != "FALSE" && !r.fetch.HeadsOnly && (s.scheduled || r.skips.scheduled)
	for parts := r.parts(); len(parts) > 0; parts = r.parts() {
		began := s.now()
		err := readAll(parts)
		if s.survey.lastRead = s.now().Sub(began); err != nil {
			return false, err
		}
		if s.scheduled = anyScheduled(r.rows); !s.scheduled || r.byDueTime || r.fetch.HeadsOnly {
			break
		}
		r.byDueTime, r.rows, r.horizon = true, nil, math.MaxUint64
	}
	return s.checkAnchor(ctx, db, r.Table)
}
