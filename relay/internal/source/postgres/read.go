package postgres

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
)

// reader runs the scanner's requests.
type reader struct {
	db     *db
	layout *layout
	sql    *statements
	laned  *statements // for some lanes; nil with other claim modes
	types  *pgtype.Map
	memory *memory // nil where the table keeps states itself
	clock  *clock

	sentinel sentinel

	reclaim, seldom pace
	// swell is how much larger JSON came out of the server than it is stored, as far as seen: values that
	// are stored compressed are weighed by it.
	swell float64
	// weighing counts the reads that still sum up what rows weigh, because a large one was met.
	weighing int
	came     int // rows of the last read forward
	retrying int // So many more reads ask for the due retries themselves; see askClock.
}

// weighReads is how many reads sum up what rows weigh after a large row was met.
const weighReads = 100

// pace keeps a read that no index serves well to a share of the time.
type pace struct {
	every time.Duration
	next  time.Time
}

func (p *pace) due(now time.Time) bool { return !now.Before(p.next) }

// ran notes a run; the pause is at least twenty times what it took.
func (p *pace) ran(now time.Time, took time.Duration) { p.next = now.Add(max(p.every, 20*took)) }

func newReader(d *db, l *layout, c *clock) *reader {
	r := &reader{db: d, layout: l, sql: newStatements(l, false), types: pgtype.NewMap(), clock: c, swell: 1}
	if l.claim == event.ClaimLanes {
		r.laned = newStatements(l, true)
	}
	r.reclaim.every = 250 * time.Millisecond
	if !l.own && !l.statusIndex {
		r.reclaim.every, r.seldom.every = time.Second, time.Second
	}
	if l.cols.Status == "" {
		r.memory = &memory{&l.Retries}
	}
	return r
}

// Read answers a request in one transaction and one exchange with the server.
func (r *reader) Read(ctx context.Context, q pgscan.Request) (pgscan.Response, error) {
	a := pgscan.Response{}
	var stmts []stmt
	sql := r.texts(q)
	if q.LocksBefore {
		stmts = append(stmts, r.askLocks(&a.LocksBefore))
	}
	var unreadRetries bool
	reclaim := r.reclaim
	if q.Due != nil {
		due := r.askDue(q, &a, time.Now())
		stmts = append(append(stmts, r.askClock(&a, &unreadRetries, len(due) == 0 && onlyForward(q))), due...)
	}
	weighed := int64(float64(q.MaxBytes) / r.swell)
	if p := q.Replay; p != nil {
		stmts = append(stmts, stmt{sql: sql.replay, args: []any{p.From, p.To, q.Limit, weighed, p.Window, p.Keys}, read: func(rows pgx.Rows) (err error) {
			a.Replay, a.ReplayedTo, err = r.decoder(q).records(rows)
			if n := len(a.Replay); n > q.Limit {
				a.ReplayedTo = a.Replay[n-1].ID // the limit ended it, not the window: busy rows fill it too
			}
			return err
		}})
	}
	if f := q.Forward; f != nil {
		text, args := r.askForward(q, weighed)
		stmts = append(stmts, stmt{sql: text, args: inLanes(q, args), read: func(rows pgx.Rows) (err error) {
			d := r.decoder(q)
			d.likely = min(r.came, f.Window)
			a.Forward, _, err = d.records(rows)
			r.came = len(a.Forward)
			a.ForwardEnd = len(a.Forward) < f.Window
			return err
		}})
	}
	if len(q.Lookup) > 0 {
		stmts = append(stmts, r.askLookup(q, weighed, &a))
	}
	if q.Scheduled != nil {
		stmts = append(stmts, r.askScheduled(q, weighed, &a)...)
	}
	if e := q.Early; e != nil {
		args := []any{e.UpTo, e.Busy, e.Blocked, e.Limit, e.DueSince, q.Scheduled == nil}
		stmts = append(stmts, stmt{sql: sql.early, args: inLanes(q, args), read: readIDs(&a.Early)})
	}
	if b := q.Below; b != nil {
		stmts = append(stmts, stmt{sql: sql.below, args: inLanes(q, []any{b.UpTo, b.Busy, b.Blocked, b.Limit}), read: readIDs(&a.Below)})
		if b.Last && len(b.Blocked) > 0 {
			stmts = append(stmts, stmt{sql: sql.passed, args: []any{b.UpTo, b.Blocked}, read: func(rows pgx.Rows) (err error) {
				a.Skipped, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (rec pgscan.Row, err error) {
					return rec, row.Scan(&rec.Key, &rec.ID)
				})
				return err
			}})
		}
	}
	if q.Blockers != nil && sql.doubts != "" {
		stmts = append(stmts, r.askDoubts(q, &a))
	}
	if q.LocksAfter {
		stmts = append(stmts, r.askLocks(&a.LocksAfter))
	}
	watched := q.Forward != nil && r.sentinel.sql != ""
	if watched {
		stmts = append(stmts, r.sentinel.check(q.Forward.After))
	}
	stmts = append(stmts, stmt{sql: serverQuery, read: func(rows pgx.Rows) error {
		_, err := r.db.readServer(rows)
		return err
	}})
	if err := r.db.tx(ctx, stmts...); err != nil {
		return pgscan.Response{}, fmt.Errorf("read due events: %w", err)
	}
	if watched && r.sentinel.tripped && !r.sentinel.muted {
		return pgscan.Response{}, errTableChanged
	}
	if unreadRetries || len(a.Due) > 0 {
		r.retrying = retryingReads
	} else if q.Due != nil {
		r.retrying = max(0, r.retrying-1)
	}
	if unreadRetries {
		r.reclaim = reclaim // The expired claims are dropped with the rest of this response.
		return r.Read(ctx, q)
	}
	if f := q.Forward; f != nil && r.plain(q) && holdsOver(a.Forward) {
		r.weighing = weighReads
		return r.Read(ctx, q) // a large row was left out that may have fitted
	}
	r.weigh(q, a)
	if r.memory != nil {
		for _, recs := range [][]pgscan.Row{a.Replay, a.Forward, a.Lookup} {
			r.memory.apply(recs, time.Now())
		}
	}
	return a, nil
}

// texts are the statements of a request.
func (r *reader) texts(q pgscan.Request) *statements {
	if q.Lanes != nil {
		return r.laned
	}
	return r.sql
}

// inLanes adds the parameter of statements for some lanes.
func inLanes(q pgscan.Request, args []any) []any {
	if q.Lanes == nil {
		return args
	}
	return append(args, q.Lanes)
}

// plain says whether the cheap read serves: rows have been small and all that it looks at may come. With some
// lanes the window is as large as it takes to find that many.
func (r *reader) plain(q pgscan.Request) bool {
	f := q.Forward
	return r.sql.plain != "" && r.weighing == 0 && len(f.Blocked) == 0 && (q.Lanes != nil || f.Window <= max(q.Limit, pgscan.MinWindow))
}

func holdsOver(recs []pgscan.Row) bool {
	return slices.ContainsFunc(recs, func(rec pgscan.Row) bool { return rec.Kind == pgscan.KindOverLimit })
}

// askForward chooses among the statements that read forward.
func (r *reader) askForward(q pgscan.Request, weighed int64) (text string, args []any) {
	f, sql := q.Forward, r.texts(q)
	switch {
	case len(f.Blocked) > 0:
		return sql.forwardBlocked, []any{f.After, q.Limit, weighed, f.Window, f.Blocked}
	case r.plain(q):
		return sql.plain, []any{f.After, weighed / int64(min(f.Window, max(q.Limit, pgscan.MinWindow))), f.Window}
	}
	return sql.forward, []any{f.After, q.Limit, weighed, f.Window}
}

func (r *reader) decoder(q pgscan.Request) *decoder {
	return &decoder{tagged: r.layout.tagged, scans: r.layout.claim == event.ClaimRows, budget: q.MaxBytes, types: r.types, now: r.clock.now()}
}

// weigh learns from how many rows had to be dropped or could have come.
func (r *reader) weigh(q pgscan.Request, a pgscan.Response) {
	if q.Forward != nil {
		r.weighing = max(0, r.weighing-1)
	}
	if p, _ := r.layout.catalog.column(r.layout.cols.Payload); p.kind != "json" && p.kind != "jsonb" || q.Forward == nil {
		return
	}
	var got, over int64
	for _, rec := range a.Forward {
		switch rec.Kind {
		case pgscan.KindDue:
			got += rec.Size
		case pgscan.KindOverLimit:
			over++
		}
	}
	switch {
	case over > 0 && got > q.MaxBytes*9/10:
		r.swell = min(r.swell*1.5, 1000)
	case over > 0 && got < q.MaxBytes/2:
		r.swell = max(r.swell/1.5, 1)
	}
}

func (r *reader) askLookup(q pgscan.Request, weighed int64, a *pgscan.Response) stmt {
	lows, highs := make([]int64, len(q.Lookup)), make([]int64, len(q.Lookup))
	for i, s := range q.Lookup {
		lows[i], highs[i] = s.Lo, s.Hi
	}
	args := []any{lows, highs, q.Limit, weighed}
	if q.Lanes != nil {
		args = append(args, q.Lanes, q.LookupLimit)
	}
	return stmt{sql: r.texts(q).lookup, args: args, read: func(rows pgx.Rows) (err error) {
		a.Lookup, _, err = r.decoder(q).records(rows)
		a.LookupCut = len(a.Lookup) > q.LookupLimit
		return err
	}}
}

func (r *reader) askDoubts(q pgscan.Request, a *pgscan.Response) stmt {
	args := []any{q.Blockers.Busy, q.Blockers.Blocked, q.Blockers.Limit}
	return stmt{sql: r.texts(q).doubts, args: inLanes(q, args), read: func(rows pgx.Rows) (err error) {
		a.Blockers, err = pgx.CollectRows(rows, func(row pgx.CollectableRow) (rec pgscan.Row, err error) {
			rec.Kind = pgscan.KindBlocking
			err = row.Scan(&rec.ID, &rec.Key, &rec.State)
			return rec, err
		})
		return err
	}}
}

func (r *reader) askLocks(into **pgscan.Locks) stmt {
	return stmt{sql: r.sql.locks, args: []any{r.db.busy.list()}, read: func(rows pgx.Rows) error {
		v := &pgscan.Locks{}
		var snapshot, name, xids string
		_, err := pgx.ForEachRow(rows, []any{&snapshot, &name, &xids}, func() error {
			if name == "" {
				v.SetSnapshot(snapshot)
			} else {
				v.Add(name, xids)
			}
			return nil
		})
		*into = v
		return err
	}}
}

// claim takes rows in one statement, which is its own transaction.
func (r *reader) claim(ctx context.Context, picks []pgscan.Row, limit int, bytes int64) ([]pgscan.Row, error) {
	var got []pgscan.Row
	err := r.db.tx(ctx, stmt{sql: r.sql.claim, args: []any{pgscan.IDs(picks), limit, bytes}, read: func(rows pgx.Rows) (err error) {
		got, _, err = (&decoder{claimed: true, budget: 1 << 62, types: r.types, now: r.clock.now()}).records(rows)
		return err
	}})
	if err != nil {
		return nil, fmt.Errorf("claim events: %w", err)
	}
	return got, nil
}
