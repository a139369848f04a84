package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/event"
)

const (
	scanRows  = 1000
	scanBytes = 2 << 20
)

// CurrentTime reads the database clock.
func (a *Admin) CurrentTime(ctx context.Context) (time.Time, error) {
	rows, err := a.Query(ctx, "SELECT "+a.Now)
	if err != nil {
		return time.Time{}, during("read the database clock", err)
	}
	return rows[0].Time(0), nil
}

// ScanEvents visits, in sending order and with payloads, the rows created in [since, until). A zero time is no bound.
func (a *Admin) ScanEvents(ctx context.Context, since, until time.Time, visit func(*event.EventRow) error) error {
	if a.Columns.CreatedAt == "" && (!since.IsZero() || !until.IsZero()) {
		return NotMapped(a.Name, "created_at")
	}
	created, err := a.createdAround(ctx, since, until)
	if err != nil {
		return err
	}
	inRange := func(row *event.EventRow) error {
		if row.CreatedAt.Before(since) || !until.IsZero() && !row.CreatedAt.Before(until) {
			return nil
		}
		return visit(row)
	}
	if !a.isPlain() {
		return a.walk(ctx, event.Filter{}, cmp.Or(created, "TRUE"), true, inRange)
	}
	after, last, err := a.idRange(ctx, created)
	if err != nil || last == "" {
		return during("find the range of rows", err)
	}
	// Pages are read ahead concurrently, and each is visited once the one before it is done.
	g, reading := errgroup.WithContext(ctx)
	g.SetLimit(3)
	previous := make(chan struct{})
	close(previous)
	for {
		// Sizes come first, so that a run of large payloads cannot exhaust memory.
		sizes, err := a.Query(reading, fmt.Sprintf("SELECT %[1]s, octet_length(%[2]s), octet_length(%[3]s) FROM %[4]s WHERE %[1]s > %[5]s AND %[1]s <= %[6]s ORDER BY 1 LIMIT %[7]d",
			a.Row, a.Payload, a.Text(a.Columns.Headers), a.Table, after, last, scanRows))
		if len(sizes) == 0 || err != nil {
			return cmp.Or(g.Wait(), during("read events", err))
		}
		for len(sizes) > 0 {
			n := 0
			for bytes := int64(0); n < len(sizes) && bytes < scanBytes; n++ {
				bytes += sizes[n].Int(1) + sizes[n].Int(2)
			}
			from, to, turn, done := after, sizes[n-1][0].String, previous, make(chan struct{})
			after, sizes, previous = to, sizes[n:], done
			g.Go(func() error {
				rows, err := a.readRouted(reading, fmt.Sprintf("%[1]s > %[2]s AND %[1]s <= %[3]s", a.Row, from, to), true)
				if err != nil {
					return during("read events", err)
				}
				slices.SortFunc(rows, func(x, y event.EventRow) int { return compareRowIDs(string(x.Row), string(y.Row)) })
				select {
				case <-turn:
				case <-reading.Done():
					return reading.Err()
				}
				for i := range rows {
					if err := inRange(&rows[i]); err != nil {
						return err
					}
				}
				close(done)
				return nil
			})
		}
	}
}

// createdAround returns a condition that holds for the time range and up to a minute on either side, or "" if the
// range is unbounded. It uses literal times on a mapped table, where it is evaluated again for each page.
func (a *Admin) createdAround(ctx context.Context, since, until time.Time) (string, error) {
	if since.IsZero() && until.IsZero() {
		return "", nil
	}
	now, err := a.CurrentTime(ctx)
	if err != nil {
		return "", err
	}
	from := func(t time.Time) string { return a.layout().CreatedFrom(t, now) }
	condition := "TRUE"
	if !since.IsZero() {
		condition += " AND " + from(since.Add(-time.Minute))
	}
	if !until.IsZero() && now.Sub(until) > time.Minute {
		condition += " AND NOT (" + from(until.Add(time.Minute)) + ")"
	}
	return condition, nil
}

// idRange returns ids (after, last] that enclose the rows meeting a condition, or empty strings if there are none.
func (a *Admin) idRange(ctx context.Context, where string) (after, last string, err error) {
	query := fmt.Sprintf("SELECT (SELECT min(%[1]s) FROM %[2]s), (SELECT max(%[1]s) FROM %[2]s)", a.Row, a.Table)
	if where != "" { // "+ 0" keeps the planner from walking the primary key
		query = fmt.Sprintf("SELECT min(%[1]s + 0), max(%[1]s + 0) FROM %[2]s WHERE %[3]s", a.Row, a.Table, where)
	}
	rows, err := a.Query(ctx, query)
	if err != nil || !rows[0][0].Valid {
		return "", "", err
	}
	first, ok := new(big.Int).SetString(rows[0][0].String, 10)
	if !ok {
		return "", "", tableUsage(a.Name, "has row ids that are not integers", "set outbox.columns.id to an integer column")
	}
	return first.Sub(first, big.NewInt(1)).String(), rows[0][1].String, nil
}
