package postgres

import (
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
)

// retryingReads is how many reads ask for the due retries after one has met some. It keeps repeated reads rare.
const retryingReads = 100

func (r *reader) probesRetries() bool { return r.retrying == 0 && r.sql.anyDue != "" }

// keepPlans makes the rest of a transaction use its statements' generic plans. Once the table is large, the server would
// otherwise plan each forward read again, which costs far more than running it. A generic plan expects many rows, so it must
// not start workers.
const keepPlans = "set_config('plan_cache_mode', 'force_generic_plan', true) || set_config('max_parallel_workers_per_gather', '0', true)"

// onlyForward reports whether a request reads the table only along its ids, so that the parameters cannot improve a plan.
func onlyForward(q pgscan.Request) bool {
	return q.Replay == nil && len(q.Lookup) == 0 && q.Scheduled == nil && q.Early == nil && q.Below == nil && q.Blockers == nil
}

// askClock begins a read. Usually no retry is due, and their statement is costly even without rows. So this one only asks
// whether there are any, and if it sets unreadRetries, the caller repeats the read with them.
func (r *reader) askClock(a *pgscan.Response, unreadRetries *bool, generic bool) stmt {
	anyDue, plans := "FALSE", "NULL"
	if r.probesRetries() {
		anyDue = r.sql.anyDue
	}
	if generic && !r.db.pooled && r.layout.catalog.kind == "r" { // A generic plan would lock every partition.
		plans = keepPlans
	}
	return stmt{sql: "SELECT clock_timestamp(), " + anyDue + ", " + plans, read: func(rows pgx.Rows) error {
		_, err := pgx.ForEachRow(rows, []any{&a.Now, unreadRetries, nil}, func() error { return nil })
		a.Now = a.Now.UTC()
		r.clock.set(a.Now)
		return err
	}}
}

// askDue asks for retries and, where no index of their own finds them, for abandoned claims now and then.
func (r *reader) askDue(q pgscan.Request, a *pgscan.Response, now time.Time) []stmt {
	var out []stmt
	ask := q.Due
	add := func(p *pace, text, exact string) {
		if text == "" || p != nil && !p.due(now) {
			return
		}
		args := []any{ask.Page, q.Limit, q.MaxBytes}
		if ask.Exact {
			text, args = exact, append(args, ask.Blocked, ask.Heads, ask.Busy)
		}
		out = append(out, stmt{sql: text, args: inLanes(q, args), read: func(rows pgx.Rows) error {
			recs, _, err := r.decoder(q).records(rows)
			a.Due = append(a.Due, recs...)
			a.DueFull = a.DueFull || len(recs) >= ask.Page
			// While rows keep coming there is no pause, or a small batch size would set the rate.
			if p != nil && (len(recs) == 0 || !ask.Flowing) {
				p.ran(now, time.Since(now))
			}
			return err
		}})
	}
	var seldom *pace
	if !r.layout.own && !r.layout.statusIndex {
		seldom = &r.seldom
	}
	sql := r.texts(q)
	if !r.probesRetries() {
		add(seldom, sql.due, sql.dueExact)
	}
	add(&r.reclaim, sql.reclaim, sql.reclaimExact)
	return out
}
