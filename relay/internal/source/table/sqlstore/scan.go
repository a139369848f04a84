package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/event"
)

const (
	scanRows  = 1000
	scanBytes = 2 << 20
)

// ScanEvents visits the rows of a period, in sending order and with payloads.
func (a *Admin) ScanEvents(ctx context.Context, p event.Period, visit func(*event.EventRow) error) error {
	within, err := a.Within(ctx, p)
	if err != nil {
		return err
	}
	if !a.isPlain() {
		return a.walk(ctx, event.Filter{}, within, true, visit)
	}
	after, last, err := a.idRange(ctx, within)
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
		sizes, err := a.Query(reading, fmt.Sprintf("SELECT %[1]s, octet_length(%[2]s), octet_length(%[3]s) FROM %[4]s WHERE %[1]s > %[5]s AND %[1]s <= %[6]s AND %[7]s ORDER BY 1 LIMIT %[8]d",
			a.Row, a.Payload, a.Text(a.Columns.Headers), a.Table, after, last, opaque(within), scanRows))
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
				rows, err := a.readRouted(reading, fmt.Sprintf("%[1]s > %[2]s AND %[1]s <= %[3]s AND %[4]s", a.Row, from, to, opaque(within)), true)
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
					if err := visit(&rows[i]); err != nil {
						return err
					}
				}
				close(done)
				return nil
			})
		}
	}
}

// idRange returns ids (after, last] that enclose the rows meeting a condition, or empty strings if there are none.
func (a *Admin) idRange(ctx context.Context, where string) (after, last string, err error) {
	query := fmt.Sprintf("SELECT (SELECT min(%[1]s) FROM %[2]s), (SELECT max(%[1]s) FROM %[2]s)", a.Row, a.Table)
	if where != "TRUE" { // "+ 0" keeps the planner from walking the primary key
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
