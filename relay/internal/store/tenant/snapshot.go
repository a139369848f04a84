package tenant

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

// CreatedSinceStart reports whether every row of a log-only tenant is newer than the first start of another tenant of
// the entry. The tenant was then created while no relay was running, and nobody has published its rows.
func (a *Arrivals) CreatedSinceStart(ctx context.Context, tenant *store.Target) bool {
	a.since.Do(func() {
		for _, other := range a.Tenants {
			table, err := store.OpenParked(ctx, other)
			if err != nil {
				continue
			}
			bookmark, _ := logrelay.ReadBookmark(ctx, table)
			if _ = table.Close(); !bookmark.Since.IsZero() && (a.started.IsZero() || bookmark.Since.Before(a.started)) {
				a.started = bookmark.Since
			}
		}
	})
	if a.started.IsZero() {
		return false
	}
	rows, err := table.OpenUnmarked(ctx, drivers.Connect, store.Options(tenant, store.Read))
	if err != nil { // A snapshot would fail too.
		return false
	}
	defer func() { _ = rows.Close() }()
	oldest, _ := oldestRow(ctx, rows.SQL())
	return !oldest.IsZero() && roundedUp(oldest).After(a.started)
}

// oldestRow returns when the table's first row was created. It is zero if the table does not say.
func oldestRow(ctx context.Context, table *sqlstore.Admin) (time.Time, error) {
	rows, err := table.List(ctx, event.Filter{Limit: 1})
	if len(rows) == 0 {
		return time.Time{}, err
	}
	return rows[0].CreatedAt, err
}

// roundedUp returns the latest time that a column's value can stand for, since the column may have no fraction.
func roundedUp(t time.Time) time.Time {
	if t.Nanosecond() == 0 {
		return t.Add(time.Second)
	}
	return t
}
