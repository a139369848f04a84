package sqlstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
)

// maxListed bounds the ids held at once. Pages grow to this size because, without an index on the order, each
// of them scans the table.
const maxListed = 50_000

var errEnough = errors.New("enough rows")

// Walk visits the rows of the filter in sending order, with payloads, up to f.Limit if that is set.
// It holds about scanBytes of them at a time.
func (a *Admin) Walk(ctx context.Context, f relay.Filter, visit func(*relay.EventRow) error) error {
	return a.walk(ctx, f, "TRUE", visit)
}

// walk is Walk with a further condition, which only a mapped table takes.
func (a *Admin) walk(ctx context.Context, f relay.Filter, condition string, visit func(*relay.EventRow) error) error {
	matches, visited := matcher(f), 0
	read := func(ids []string) (int64, error) {
		return int64(len(ids)), a.read(ctx, ids, func(row *relay.EventRow) error {
			if a.Mapped != nil && !matches(row) {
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
	}
	var err error
	if a.Mapped == nil {
		_, err = a.Batches(ctx, f, nil, read)
	} else {
		err = a.candidates(ctx, f, condition, read)
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// candidates visits, in batches, the ids of a mapped table's rows that may match the filter.
func (a *Admin) candidates(ctx context.Context, f relay.Filter, condition string, visit func(ids []string) (int64, error)) error {
	where, err := a.Mapped.Candidates(ctx, f)
	if err != nil {
		return err
	}
	if where += " AND " + condition; len(f.States) > 0 {
		where += " AND " + a.is(f.States...)
	}
	var ids, last []string
	if f.After != "" {
		if last, err = a.position(ctx, f.After); err != nil {
			return err
		}
	}
	for limit := min(cmp.Or(max(f.Limit, 0), maxListed), maxListed); ; limit = min(32*limit, maxListed) {
		page := where
		if last != nil {
			page += " AND " + a.beyond(a.Mapped.Shape().Order, last)
		}
		if ids, last, err = a.listMapped(ctx, page, limit); err != nil {
			return err
		}
		for batch := range slices.Chunk(ids, batchRows) {
			if _, err := visit(batch); err != nil {
				return err
			}
		}
		if len(ids) < limit {
			return nil
		}
	}
}

// matcher checks the parts of a filter that SQL cannot decide for computed fields.
func matcher(f relay.Filter) func(*relay.EventRow) bool {
	ids := slices.Sorted(slices.Values(f.EventIDs))
	equal := func(want, got string) bool { return want == "" || want == got }
	return func(e *relay.EventRow) bool {
		_, named := slices.BinarySearch(ids, e.ID)
		return (named || len(ids) == 0) && equal(f.Type, e.Type) && equal(f.AggregateType, e.AggregateType) && equal(f.Topic, e.Topic) &&
			(f.Key == "" || e.Key != nil && *e.Key == f.Key) && strings.Contains(e.LastError, f.Error)
	}
}

// EventSize is the expression for the bytes of a row's payload and headers.
func (a *Admin) EventSize() string {
	if a.Mapped != nil {
		return a.Mapped.Shape().Size
	}
	return fmt.Sprintf("coalesce(octet_length(%s), 0) + coalesce(octet_length(%s), 0)", a.Payload, a.Text(a.Columns.Headers))
}

// read visits those of the rows that exist, in the given order.
func (a *Admin) read(ctx context.Context, ids []string, visit func(*relay.EventRow) error) error {
	measured, err := a.Query(ctx, fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s", a.Row, a.EventSize(), a.Table, a.RowIn(ids)))
	if err != nil {
		return err
	}
	sizes := make(map[string]int64, len(ids))
	for _, r := range measured {
		sizes[r[0].String] = r.int(1)
	}
	for len(ids) > 0 {
		n, rank := 0, map[relay.RowID]int{}
		for bytes := int64(0); n < len(ids) && bytes < scanBytes; n++ {
			bytes, rank[relay.RowID(ids[n])] = bytes+sizes[ids[n]], n
		}
		rows, err := a.load(ctx, ids[:n])
		if err != nil {
			return err
		}
		slices.SortFunc(rows, func(x, y relay.EventRow) int { return rank[x.Row] - rank[y.Row] })
		for i := range rows {
			if err := visit(&rows[i]); err != nil {
				return err
			}
		}
		ids = ids[n:]
	}
	return nil
}

func (a *Admin) load(ctx context.Context, ids []string) ([]relay.EventRow, error) {
	if a.Mapped != nil {
		return a.Mapped.Read(ctx, ids)
	}
	return a.eventsFrom(ctx, a.Payload, a.Table+" WHERE "+a.RowIn(ids))
}

// EachID visits, in batches and in sending order, the ids of a mapped table's rows that meet a condition.
func (a *Admin) EachID(ctx context.Context, condition string, visit func(ids []string) error) error {
	return a.candidates(ctx, relay.Filter{}, condition, func(ids []string) (int64, error) { return 0, visit(ids) })
}

// ReadRows visits those of the rows that exist, in the given order and with payloads.
func (a *Admin) ReadRows(ctx context.Context, ids []string, visit func(*relay.EventRow) error) error {
	for batch := range slices.Chunk(ids, batchRows) {
		if err := a.read(ctx, batch, visit); err != nil {
			return err
		}
	}
	return nil
}
