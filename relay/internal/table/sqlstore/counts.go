package sqlstore

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay"
)

// Counts implements relay.Admin. The backlog age is that of the oldest row counted.
func (a *Admin) Counts(ctx context.Context, bound int) (relay.Counts, error) {
	bound = max(bound, 1)
	c, err := a.countNew(ctx, bound)
	if err != nil {
		return relay.Counts{}, during("count events", err)
	}
	for _, s := range []struct {
		state relay.State
		into  *relay.Count
	}{{relay.StateSending, &c.Sending}, {relay.StateFailed, &c.Failed}, {relay.StateDead, &c.Dead}} {
		n, age, err := a.count(ctx, s.state, bound, "TRUE")
		if err != nil {
			return relay.Counts{}, during("count events", err)
		}
		*s.into, c.OldestPendingAge = n, max(c.OldestPendingAge, age)
	}
	c.BlockedKeys, err = a.blockedKeys(ctx, bound)
	return c, during("count blocked keys", err)
}

// count counts the rows in one state that meet a condition, and returns how long the oldest has been waiting.
func (a *Admin) count(ctx context.Context, s relay.State, bound int, where string, args ...any) (relay.Count, time.Duration, error) {
	from, _, err := a.source(ctx, s)
	if err == nil && a.Mapped != nil {
		var candidates string
		candidates, err = a.Mapped.Candidates(ctx, relay.Filter{States: []relay.State{s}})
		where += " AND " + candidates
	}
	if err != nil {
		return relay.Count{}, 0, err
	}
	created := a.micros(a.Columns.CreatedAt)
	if s == relay.StateDead {
		created = "NULL"
	}
	if s == relay.StateNew && a.NewSource == "" {
		from = a.Window(ctx, bound*WindowFactor)
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT count(*), min(created), %s FROM (SELECT %s AS created FROM %s WHERE %s AND %s LIMIT %d) x",
		a.Now, created, from, a.is(s), where, bound+1), args...)
	if err != nil {
		return relay.Count{}, 0, err
	}
	return bounded(rows[0].int(0), bound, true), rows[0].age(1, 2), nil
}

func bounded(n int64, bound int, complete bool) relay.Count {
	return relay.Count{Value: min(n, int64(bound)), Exact: complete && n <= int64(bound)}
}

// age is the time between two columns, or 0 if the first is NULL.
func (r Row) age(since, now int) time.Duration {
	if !r[since].Valid {
		return 0
	}
	return max(0, r.time(now).Sub(r.time(since)))
}

// countNew sets New, Scheduled and the age. It counts both in one pass, because a search for either would read all
// rows of the other.
func (a *Admin) countNew(ctx context.Context, bound int) (c relay.Counts, err error) {
	from, where, window := a.NewSource, a.is(relay.StateNew), ""
	if a.Mapped != nil {
		candidates, err := a.Mapped.Candidates(ctx, relay.Filter{})
		if err != nil {
			return c, err
		}
		where += " AND " + candidates
	}
	var timed tally
	indexed := from == "" && a.Partial != "" // the rows with a time are in the index, and need not be in the window
	if indexed {
		order := " ORDER BY " + a.Quote(a.Columns.NextRetryAt)
		if timed, err = a.tally(ctx, a.RareSource+" WHERE "+where+" AND "+a.Partial+order, "", bound); err != nil {
			return c, err
		}
		where += " AND NOT (" + a.Partial + ")"
	}
	if from == "" {
		from = a.Window(ctx, bound*WindowFactor)
		window = from
	}
	t, err := a.tally(ctx, from+" WHERE "+where, window, bound)
	c.New = bounded(t.due+timed.due, bound, !t.partial && !timed.partial)
	c.Scheduled = bounded(t.later+timed.later, bound, !timed.partial && (!t.partial || indexed || a.Columns.NextRetryAt == ""))
	c.OldestPendingAge = max(t.age, timed.age)
	return c, err
}

// tally describes some new rows.
type tally struct {
	due, later int64
	age        time.Duration
	partial    bool // there may be more
}

// tally counts the rows of a query, given its text after FROM and its window, if it has one. It reads beyond the bound
// only if scheduled rows may be hiding due ones.
func (a *Admin) tally(ctx context.Context, from, window string, bound int) (t tally, err error) {
	since := a.micros(a.Columns.CreatedAt)
	if next := a.Columns.NextRetryAt; next != "" && a.Columns.CreatedAt != "" {
		since = fmt.Sprintf("CASE WHEN %[1]s IS NOT NULL AND %[2]s > %[3]s AND %[4]s THEN %[2]s ELSE %[3]s END", a.Quote(next), a.Micros(next), since, a.untried())
	}
	windowFull := "0"
	if window != "" {
		windowFull = fmt.Sprintf("CASE WHEN (SELECT count(*) FROM %s) < %d THEN 0 ELSE 1 END", window, bound*WindowFactor)
	}
	for _, limit := range []int{bound + 1, bound * WindowFactor} {
		rows, err := a.Query(ctx, fmt.Sprintf("SELECT count(*), count(later), CASE WHEN count(*) = %[1]d THEN 1 ELSE %[2]s END, min(since), %[3]s "+
			"FROM (SELECT CASE WHEN %[4]s THEN 1 END AS later, %[5]s AS since FROM %[6]s LIMIT %[1]d) x", limit, windowFull, a.Now, a.later(), since, from))
		if err != nil {
			return t, err
		}
		r := rows[0]
		t = tally{due: r.int(0) - r.int(1), later: r.int(1), partial: r.int(2) == 1}
		if t.due > 0 {
			t.age = r.age(3, 4)
		}
		if r.int(0) < int64(limit) || t.later == 0 {
			break
		}
	}
	return t, nil
}

func (a *Admin) blockingStates() []relay.State {
	if a.SkipDead {
		return []relay.State{relay.StateFailed}
	}
	return []relay.State{relay.StateFailed, relay.StateDead}
}

// mappedBlocking returns up to bound ids of a mapped table's rows that can block a key.
func (a *Admin) mappedBlocking(ctx context.Context, bound int) ([]string, error) {
	states := a.blockingStates()
	where, err := a.Mapped.Candidates(ctx, relay.Filter{States: states})
	if err != nil {
		return nil, err
	}
	return a.ids(ctx, fmt.Sprintf("%s WHERE %s AND %s LIMIT %d", a.Table, where, opaque(a.is(states...)), bound))
}

func (a *Admin) blockedKeys(ctx context.Context, bound int) (relay.Count, error) {
	if a.Mapped != nil {
		ids, err := a.mappedBlocking(ctx, bound+1)
		if err != nil {
			return relay.Count{}, err
		}
		keys, err := a.Mapped.CountKeys(ctx, ids)
		return relay.Count{Value: int64(min(len(keys), bound)), Exact: len(ids) <= bound}, err
	}
	from, err := a.rareSource(ctx)
	if err != nil {
		return relay.Count{}, err
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT count(DISTINCT k), count(*) FROM (SELECT %[1]s AS k FROM %[2]s WHERE %[3]s AND %[1]s IS NOT NULL LIMIT %[4]d) x",
		a.Key, from, a.is(a.blockingStates()...), bound+1))
	if err != nil {
		return relay.Count{}, err
	}
	return relay.Count{Value: min(rows[0].int(0), int64(bound)), Exact: rows[0].int(1) <= int64(bound)}, nil
}
