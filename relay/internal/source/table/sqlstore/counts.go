package sqlstore

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Counts implements event.Admin. The backlog age is that of the oldest row counted.
func (a *Admin) Counts(ctx context.Context, bound int) (event.Counts, error) {
	bound = max(bound, 1)
	c, anyAhead, err := a.countNew(ctx, bound)
	if err != nil {
		return event.Counts{}, during("count events", err)
	}
	for _, s := range []struct {
		state event.State
		into  *event.Count
	}{{event.StateSending, &c.Sending}, {event.StateFailed, &c.Failed}, {event.StateDead, &c.Dead}} {
		n, age, err := a.count(ctx, s.state, bound)
		if err != nil {
			return event.Counts{}, during("count events", err)
		}
		*s.into, c.OldestPendingAge = n, max(c.OldestPendingAge, age)
	}
	keys, rows, err := a.blockedKeys(ctx, bound+1)
	var ahead int
	if anyAhead && err == nil {
		ahead, err = a.addAheadKeys(ctx, keys, bound+1)
	}
	c.BlockedKeys = bounded(int64(len(keys)), bound, max(rows, ahead) <= bound)
	return c, during("count blocked keys", err)
}

// count counts the rows in a state other than new, and returns how long the oldest has been waiting.
func (a *Admin) count(ctx context.Context, s event.State, bound int) (event.Count, time.Duration, error) {
	l, err := a.listing(ctx, event.Filter{States: []event.State{s}}, "TRUE")
	if err != nil {
		return event.Count{}, 0, err
	}
	created := a.micros(a.Columns.CreatedAt)
	if s == event.StateDead {
		created = "NULL"
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT count(*), min(created), %s FROM (SELECT %s AS created FROM %s WHERE %s LIMIT %d) x",
		a.Now, created, l.from, l.where, bound+1))
	if err != nil {
		return event.Count{}, 0, err
	}
	return bounded(rows[0].Int(0), bound, true), rows[0].Age(1, 2), nil
}

func bounded(n int64, bound int, complete bool) event.Count {
	return event.Count{Value: min(n, int64(bound)), Exact: complete && n <= int64(bound)}
}

// countNew sets New, Scheduled and the age. It counts both in one pass, because a search for either would read all
// rows of the other.
func (a *Admin) countNew(ctx context.Context, bound int) (c event.Counts, anyAhead bool, err error) {
	l, err := a.listing(ctx, event.Filter{States: []event.State{event.StateNew}}, "TRUE")
	if err != nil {
		return c, false, err
	}
	from, where, window := a.NewSource, l.where, ""
	var timed tally
	indexed := from == "" && a.Partial != "" // the rows with a time are in the index, and need not be in the window
	if indexed {
		order := " ORDER BY " + a.Quote(a.Columns.NextRetryAt)
		if timed, err = a.tally(ctx, a.RareSource+" WHERE "+where+" AND "+a.Partial+order, "", bound); err != nil {
			return c, false, err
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
	return c, t.ahead, err
}

// tally describes some new rows.
type tally struct {
	due, later int64
	age        time.Duration
	ahead      bool // some are Admin.farAhead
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
		rows, err := a.Query(ctx, fmt.Sprintf("SELECT count(*), count(later), CASE WHEN count(*) = %[1]d THEN 1 ELSE %[2]s END, min(since), %[3]s, count(ahead) "+
			"FROM (SELECT CASE WHEN %[4]s THEN 1 END AS later, %[5]s AS since, CASE WHEN %[7]s THEN 1 END AS ahead FROM %[6]s LIMIT %[1]d) x",
			limit, windowFull, a.Now, a.later(), since, from, a.farAhead()))
		if err != nil {
			return t, err
		}
		r := rows[0]
		t = tally{due: r.Int(0) - r.Int(1), later: r.Int(1), partial: r.Int(2) == 1, ahead: r.Int(5) > 0}
		if t.due > 0 {
			t.age = r.Age(3, 4)
		}
		if r.Int(0) < int64(limit) || t.later == 0 {
			break
		}
	}
	return t, nil
}
