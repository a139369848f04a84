package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/postrider/postrider/relay/internal/event"
)

const (
	maxUnknown    = 1_000  // where the count stops
	unknownWindow = 50_000 // rows read by one statement where the status has no index
)

// UnknownScan finds rows whose status is NULL or none of the mapped values. Without an index on the status,
// each call reads the newest rows and one window of older ones, so repeated calls cover the table.
// The zero value is ready to use.
type UnknownScan struct {
	mu    sync.Mutex
	below string   // the row id below which the next older window lies; "" starts over
	found []string // rechecked on each call, so that an alert does not clear when the window moves on

	began   string // the table's version when the windows last started over
	covered string // a version at which they have covered the table, and found nothing
	exact   bool   // whether one call did that
}

// Count implements event.Admin.
func (u *UnknownScan) Count(ctx context.Context, a *Admin) (event.Count, error) {
	ids, complete, err := u.find(ctx, a)
	return event.Count{Value: int64(len(ids)), Exact: complete}, during("count rows with an unknown status", err)
}

// CountUnknown implements event.Admin in one statement, which may scan the table.
func (a *Admin) CountUnknown(ctx context.Context) (event.Count, error) {
	n, _, err := a.count(ctx, event.StateUnknown, maxUnknown)
	return n, during("count rows with an unknown status", err)
}

func (u *UnknownScan) find(ctx context.Context, a *Admin) (ids []string, complete bool, err error) {
	if a.Columns.Status == "" || a.StatusChecked {
		return nil, true, nil
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	var version string
	if a.Version != nil && a.StatusSource == "" {
		version = a.Version(ctx)
	}
	if version != "" && version == u.covered {
		return nil, u.exact, nil
	}
	if u.below == "" {
		u.began = version
	}
	defer func() {
		if err != nil {
			u.began = ""
		} else if u.below == "" && len(ids) == 0 {
			u.covered, u.exact = u.began, complete
		}
	}()
	status, row := a.Quote(a.Columns.Status), a.Row
	var ranges []string
	if complete = a.StatusSource != ""; complete {
		// In the index, a run of unknown values starts at the beginning or right after a known value.
		starts := []string{"IS NULL", "IS NOT NULL"}
		for _, word := range a.words() {
			starts = append(starts, "> "+word)
		}
		for _, start := range starts {
			ranges = append(ranges, fmt.Sprintf("%s WHERE %s %s ORDER BY %[2]s LIMIT %[4]d", a.StatusSource, status, start, maxUnknown+1))
		}
	} else if ranges, complete, err = u.windows(ctx, a); err != nil {
		return nil, false, err
	}
	for _, r := range ranges {
		rows, err := a.Query(ctx, fmt.Sprintf("SELECT postrider_row FROM (SELECT %s AS postrider_row, %s FROM %s) t WHERE %s LIMIT %d",
			row, status, r, a.is(event.StateUnknown), maxUnknown+1))
		if err != nil {
			return nil, false, err
		}
		for _, r := range rows {
			ids = append(ids, r[0].String)
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	u.found = ids[:min(len(ids), maxUnknown)]
	return u.found, complete && len(ids) <= maxUnknown, nil
}

// windows returns the ranges to read in this call, as text after FROM, and whether they cover the table.
func (u *UnknownScan) windows(ctx context.Context, a *Admin) (ranges []string, complete bool, err error) {
	ranges = []string{a.Table + " WHERE " + a.RowIn(u.found)}
	where, resumed := "TRUE", u.below != ""
	for i := range 2 {
		from := fmt.Sprintf("%s WHERE %s ORDER BY %s DESC", a.Table, where, a.Row)
		ranges = append(ranges, fmt.Sprintf("%s LIMIT %d", from, unknownWindow))
		if i > 0 || !resumed {
			last, err := a.ids(ctx, fmt.Sprintf("%s LIMIT 1 OFFSET %d", from, unknownWindow-1))
			if err != nil {
				return nil, false, err
			}
			if len(last) == 0 {
				u.below = ""
				return ranges, !resumed, nil
			}
			u.below = last[0]
		}
		where = a.Row + " < " + u.below
	}
	return ranges, false, nil
}
