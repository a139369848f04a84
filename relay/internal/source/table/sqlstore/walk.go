package sqlstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

var errEnough = errors.New("enough rows")

// listing is a query for row ids, which is run a page at a time.
type listing struct {
	event.Filter
	from, where, order string
	args               []any
	pageRows           int
}

// listing selects the filter's rows that meet a condition.
func (a *Admin) listing(ctx context.Context, f event.Filter, condition string) (l listing, err error) {
	l = listing{Filter: f, pageRows: a.layout().Shape().PageRows}
	if l.where, l.args, err = a.layout().Candidates(ctx, f); err != nil {
		return l, err
	}
	l.where += " AND " + a.inStates(f) + " AND " + condition
	if len(f.EventIDs) > 0 { // event ids have their own index
		f.States = nil
	}
	l.from, l.order, err = a.source(ctx, f.States...)
	return l, err
}

func (a *Admin) inStates(f event.Filter) string {
	if len(f.States) == 0 {
		return "TRUE"
	}
	return a.is(f.States...)
}

// candidates visits, in batches and in order, the ids of the rows that may match, until visit returns errEnough.
func (a *Admin) candidates(ctx context.Context, l listing, visit func(ids []string) error) (err error) {
	var ids, last []string
	if l.After != "" {
		if last, err = a.position(ctx, l.After); err != nil {
			return err
		}
	}
	for limit := min(cmp.Or(max(l.Limit, 0), l.pageRows), l.pageRows); ; limit = min(32*limit, l.pageRows) {
		if ids, last, err = a.page(ctx, l, last, limit); err != nil {
			return err
		}
		for batch := range slices.Chunk(ids, batchRows) {
			if err := visit(batch); errors.Is(err, errEnough) {
				return nil
			} else if err != nil {
				return err
			}
		}
		if len(ids) < limit {
			return nil
		}
	}
}

// matcher checks the parts of a filter that SQL cannot decide for computed fields. It is nil if there are none.
func (a *Admin) matcher(f event.Filter) func(*event.EventRow) bool {
	if a.isPlain() || len(f.EventIDs) == 0 && f.Type+f.AggregateType+f.Topic+f.Key+f.Error == "" {
		return nil
	}
	ids := slices.Sorted(slices.Values(f.EventIDs))
	equal := func(want, got string) bool { return want == "" || want == got }
	return func(e *event.EventRow) bool {
		_, named := slices.BinarySearch(ids, e.ID)
		return (named || len(ids) == 0) && equal(f.Type, e.Type) && equal(f.AggregateType, e.AggregateType) && equal(f.Topic, e.Topic) &&
			(f.Key == "" || e.Key != nil && *e.Key == f.Key) && strings.Contains(e.LastError, f.Error)
	}
}

// StoresErrors reports whether events can be selected by their last error.
func (a *Admin) StoresErrors() bool { return !a.isPlain() || a.Columns.LastError != "" }

// Rejects reports whether the table cannot apply a filter. It reads no events.
func (a *Admin) Rejects(ctx context.Context, f event.Filter) bool {
	f.States = nil
	_, _, err := a.layout().Candidates(ctx, f)
	setup := diagnosis.As(err)
	return setup != nil && setup.Kind == diagnosis.Usage
}

// Walk visits the rows of the filter in sending order, with payloads, up to f.Limit if that is set.
// It holds about scanBytes of them at a time.
func (a *Admin) Walk(ctx context.Context, f event.Filter, visit func(*event.EventRow) error) error {
	return a.walk(ctx, f, "TRUE", true, visit)
}

func (a *Admin) walk(ctx context.Context, f event.Filter, condition string, payloads bool, visit func(*event.EventRow) error) error {
	l, err := a.listing(ctx, f, condition)
	if err != nil {
		return err
	}
	matches, visited := a.matcher(f), 0
	return a.candidates(ctx, l, func(ids []string) error {
		return a.read(ctx, ids, a.inStates(f), payloads, func(row *event.EventRow) error { // a relay may have changed the state since
			if matches != nil && !matches(row) {
				return nil
			}
			if err := visit(row); err != nil {
				return err
			}
			if visited++; visited == f.Limit {
				return errEnough
			}
			return nil
		})
	})
}

// Batches pages in sending order through those rows of the filter that are in one of the states. apply returns how
// many rows of a batch it handled; Batches returns the sum, and stops at f.Limit if that is set.
func (a *Admin) Batches(ctx context.Context, f event.Filter, states []event.State, apply func(ids []string) (int64, error)) (done int64, err error) {
	condition := a.inStates(f)
	if len(states) > 0 { // they are the rarer ones, so they choose the index
		f.States = states
	}
	l, err := a.listing(ctx, f, condition)
	if err != nil {
		return 0, err
	}
	return a.batches(ctx, l, apply)
}

func (a *Admin) batches(ctx context.Context, l listing, apply func(ids []string) (int64, error)) (done int64, err error) {
	matches := a.matcher(l.Filter)
	err = a.candidates(ctx, l, func(ids []string) error {
		if matches != nil {
			var matching []string
			err := a.read(ctx, ids, "TRUE", false, func(row *event.EventRow) error {
				if matches(row) {
					matching = append(matching, string(row.Row))
				}
				return nil
			})
			if ids = matching; err != nil {
				return err
			}
		}
		for len(ids) > 0 {
			n := len(ids)
			if l.Limit > 0 {
				n = min(n, l.Limit-int(done))
			}
			handled, err := apply(ids[:n])
			if done, ids = done+handled, ids[n:]; err != nil {
				return err
			} else if l.Limit > 0 && done >= int64(l.Limit) {
				return errEnough
			}
		}
		return nil
	})
	return done, err
}

// EachID visits, in batches and in sending order, the ids of the rows that meet a condition.
func (a *Admin) EachID(ctx context.Context, condition string, visit func(ids []string) error) error {
	l, err := a.listing(ctx, event.Filter{}, condition)
	if err != nil {
		return err
	}
	return a.candidates(ctx, l, visit)
}

// ReadRows visits those of the rows that exist, in the given order and with payloads.
func (a *Admin) ReadRows(ctx context.Context, ids []string, visit func(*event.EventRow) error) error {
	for batch := range slices.Chunk(ids, batchRows) {
		if err := a.read(ctx, batch, "TRUE", true, visit); err != nil {
			return err
		}
	}
	return nil
}

// Rows returns those of the rows that exist, without payloads.
func (a *Admin) Rows(ctx context.Context, ids []string) (rows []event.EventRow, err error) {
	for batch := range slices.Chunk(ids, batchRows) {
		part, err := a.readRouted(ctx, a.RowIn(batch), false)
		if err != nil {
			return nil, err
		}
		rows = append(rows, part...)
	}
	return rows, nil
}

// read visits those of the rows that exist and meet a condition, in the given order.
func (a *Admin) read(ctx context.Context, ids []string, condition string, payloads bool, visit func(*event.EventRow) error) error {
	sizes := map[string]int64{}
	if payloads {
		measured, err := a.Query(ctx, fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s", a.Row, a.EventSize(), a.Table, a.RowIn(ids)))
		if err != nil {
			return err
		}
		for _, r := range measured {
			sizes[r[0].String] = r.Int(1)
		}
	}
	for len(ids) > 0 {
		n, rank := 0, map[event.RowID]int{}
		for bytes := int64(0); n < len(ids) && bytes < scanBytes; n++ {
			bytes, rank[event.RowID(ids[n])] = bytes+sizes[ids[n]], n
		}
		rows, err := a.readRouted(ctx, a.RowIn(ids[:n])+" AND "+opaque(condition), payloads)
		if err != nil {
			return err
		}
		slices.SortFunc(rows, func(x, y event.EventRow) int { return rank[x.Row] - rank[y.Row] })
		for i := range rows {
			if err := visit(&rows[i]); err != nil {
				return err
			}
		}
		ids = ids[n:]
	}
	return nil
}
