package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
)

// StateAhead selects, in a filter, the new rows that are neither due nor scheduled. They block their keys.
const StateAhead event.State = "AHEAD"

func (a *Admin) ahead() string { return cmp.Or(a.Is.Ahead, "FALSE") }

// farAhead leaves out the rows that wait for a second or less. A column that rounds to whole seconds has those all the time.
func (a *Admin) farAhead() string { return a.aheadBy(schedule.MinDelay) }

// aheadBy leaves out the rows with a short delay, whose wait is no fault.
func (a *Admin) aheadBy(d time.Duration) string {
	if a.ahead() == "FALSE" {
		return "FALSE"
	}
	return fmt.Sprintf("%s AND NOT %s AND %s > %s + %d", a.ahead(), cmp.Or(a.Is.Short, "FALSE"), a.Micros(a.Columns.NextRetryAt), a.Now, d.Microseconds())
}

// aheadIDs returns up to limit rows that are further ahead than by. No index finds them, so it reads only the part of the backlog that Counts does.
func (a *Admin) aheadIDs(ctx context.Context, by time.Duration, limit int) (ids []string, err error) {
	if a.ahead() == "FALSE" {
		return nil, nil
	}
	rows, err := a.Query(ctx, fmt.Sprintf("SELECT n FROM (SELECT %s AS n, CASE WHEN %s THEN 1 END AS ahead FROM %s WHERE %s LIMIT %d) x WHERE ahead = 1 LIMIT %d",
		a.Row, a.aheadBy(by), a.newSource(ctx, limit), a.is(event.StateNew), limit*WindowFactor, limit))
	for _, r := range rows {
		ids = append(ids, r[0].String)
	}
	return ids, err
}

// AnyAhead reports whether a row that is not scheduled will block its key for longer than d, because it is not due.
func (a *Admin) AnyAhead(ctx context.Context, d time.Duration) (bool, error) {
	ids, err := a.aheadIDs(ctx, d, batchRows)
	return len(ids) > 0, err
}

// ListAhead returns some rows that block their keys for over a second because they are not due, in sending order.
func (a *Admin) ListAhead(ctx context.Context) (rows []event.EventRow, err error) {
	ids, err := a.aheadIDs(ctx, schedule.MinDelay, batchRows)
	if len(ids) == 0 {
		return nil, err
	}
	if ids, err = a.Sorted(ctx, ids); err != nil {
		return nil, err
	}
	err = a.read(ctx, ids, a.ahead(), false, func(row *event.EventRow) error {
		if row.BlocksKey {
			rows = append(rows, *row)
		}
		return nil
	})
	return rows, err
}

// addAheadKeys adds the keys of up to limit such rows to a count by key, and returns the number of rows.
func (a *Admin) addAheadKeys(ctx context.Context, keys map[string]int64, limit int) (int, error) {
	ids, err := a.aheadIDs(ctx, schedule.MinDelay, limit)
	if len(ids) == 0 {
		return 0, err
	}
	ahead, _, err := a.layout().CountKeys(ctx, a.Table+" WHERE "+a.RowIn(ids))
	for key, n := range ahead {
		keys[key] += n
	}
	return len(ids), err
}

// StillNotDue returns those of the rows that wait for their time.
func (a *Admin) StillNotDue(ctx context.Context, rows []event.RowID) (map[event.RowID]bool, error) {
	ids := make([]string, len(rows))
	for i, row := range rows {
		ids[i] = string(row)
	}
	where, args := a.LookUp(ids)
	ids, err := a.ids(ctx, fmt.Sprintf("%s WHERE %s AND %s", cmp.Or(a.IDSource, a.Table), where,
		opaque(a.is(event.StateNew, event.StateFailed)+" AND NOT ("+a.Due+")")), args...)
	waiting := make(map[event.RowID]bool, len(ids))
	for _, id := range ids {
		waiting[event.RowID(id)] = true
	}
	return waiting, err
}
