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
	var c relay.Counts
	for _, s := range []struct {
		state relay.State
		into  *relay.Count
	}{{relay.StateNew, &c.New}, {relay.StateSending, &c.Sending}, {relay.StateFailed, &c.Failed}, {relay.StateDead, &c.Dead}} {
		n, age, err := a.count(ctx, s.state, bound, "TRUE")
		if err != nil {
			return relay.Counts{}, during("count events", err)
		}
		*s.into, c.OldestPendingAge = n, max(c.OldestPendingAge, age)
	}
	var err error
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
	created, truncated := a.micros(a.Columns.CreatedAt), "0"
	switch {
	case s == relay.StateDead:
		created = "NULL"
	case s == relay.StateNew && a.Columns.NextRetryAt != "": // an event scheduled for later is not late
		created = "CASE WHEN " + a.Due + " THEN " + created + " END"
	}
	if s == relay.StateNew && a.NewSource == "" {
		from = a.Window(ctx, bound*WindowFactor)
		truncated = fmt.Sprintf("CASE WHEN count(*) > %d THEN 1 WHEN (SELECT count(*) FROM %s) < %d THEN 0 ELSE 1 END", bound, from, bound*WindowFactor)
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT count(*), %s, min(created), %s FROM (SELECT %s AS created FROM %s WHERE %s AND %s LIMIT %d) x",
		truncated, a.Now, created, from, a.is(s), where, bound+1), args...)
	if err != nil {
		return relay.Count{}, 0, err
	}
	r, age := rows[0], time.Duration(0)
	if r[2].Valid {
		age = r.time(3).Sub(r.time(2))
	}
	return relay.Count{Value: min(r.int(0), int64(bound)), Exact: r.int(0) <= int64(bound) && r.int(1) == 0}, age, nil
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
