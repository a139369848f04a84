package table

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// orderColumns returns the columns that are meant to give the order of events; none if there are none.
func (s *Store) orderColumns() []string {
	switch {
	case len(s.m.OrderBy) > 0 || s.m.Unordered:
		return s.m.OrderBy
	case s.integerID():
		return s.m.ID
	case s.m.Columns.CreatedAt != "":
		return []string{s.m.Columns.CreatedAt}
	}
	return nil
}

func (s *Store) chooseOrder() {
	ties := s.m.ID
	if s.RowIDs && !s.integerID() { // SQLite numbers rows as they are inserted
		ties = []string{"_rowid_"}
	}
	for _, column := range slices.Concat(s.orderColumns(), ties) {
		if !slices.Contains(s.order, column) {
			s.order = append(s.order, column)
		}
	}
}

// checkOrder says what the order of events rests on.
func (s *Store) checkOrder(ctx context.Context) error {
	remedy := "to publish in commit order, use log tailing (relay.source: tail with relay.after_send: leave)"
	if s.sql.Traits().Embedded {
		remedy = "to keep the order, set outbox.order_by to a sequence number"
	}
	columns := s.orderColumns()
	names := strings.Join(columns, ", ")
	switch {
	case s.m.Unordered && !s.RowIDs:
		s.warn("outbox.order_by is none, so events of one key may be published in any order; %s", remedy)
		return nil
	case len(columns) == 0 && !s.RowIDs:
		return s.usage("has no column that gives the order of events: its id is not an integer and created_at is not mapped",
			diagnosis.Say("set outbox.order_by to a sequence or time column\nor, "+remedy+"\nor accept any order with outbox.order_by: none"))
	case s.RowIDs || s.integerID() || s.uniqueIndex(columns) != nil || slices.ContainsFunc(columns, s.isCounter):
		s.diagnoses.Note("events are published in the order of " + strings.Join(s.order, ", "))
		return nil
	}
	if !s.sql.Traits().Embedded {
		advice, err := s.orderAdvice(ctx)
		if err != nil {
			return err
		}
		remedy = advice.Remedy() + "; or, " + remedy
	}
	tied, err := s.hasTies(ctx, columns)
	if tied {
		s.warn("events of one key are tied on %s, so their order is unknown and they are published by id; %s", names, remedy)
	} else {
		s.diagnoses.Note(fmt.Sprintf("events are published in the order of %s; events of one key that are tied on it, or that were "+
			"written with different clocks, may be reordered; %s", names, remedy))
	}
	return err
}

// isCounter reports whether the database numbers a column. On PostgreSQL, any default makes a column Generated.
func (s *Store) isCounter(name string) bool {
	c := s.column(name)
	return strings.HasPrefix(c.Default, "nextval(") || c.Generated && (c.Default == "" || s.Engine != outbox.Postgres)
}

func (s *Store) orderAdvice(ctx context.Context) (advice db.OrderAdvice, err error) {
	for _, c := range s.Columns {
		if advice.Counter == "" && s.isCounter(c.Name) && !c.LeavesBlocks && c.CachedSequence == "" {
			advice.Counter = c.Name
		}
	}
	if advice.Catalog, advice.Dialect = s.catalog(), s.sql; s.Engine == outbox.Postgres {
		_, advice.Partitioned, err = s.scalar(ctx, pgdialect.PartitionedQuery(s.Table))
	}
	return advice, err
}

// hasTies looks for two events of one key with the same order values, in a sample of the backlog.
func (s *Store) hasTies(ctx context.Context, columns []string) (tied bool, err error) {
	byValue := map[string][]event.RowID{}
	err = s.db.Read(ctx, fmt.Sprintf("SELECT %s, %s FROM %s t WHERE %s LIMIT %d", s.rowID(), db.Join(columns, ", ", s.raw), s.Table, s.unsent(), sampleRows),
		func(values [][]byte) error {
			value := fmt.Sprintf("%q", values[1:])
			byValue[value] = append(byValue[value], event.RowID(values[0]))
			return nil
		})
	if err != nil {
		return false, err
	}
	var candidates []event.RowID
	valueOf := map[event.RowID]string{}
	for value, ids := range byValue {
		for i := 0; len(ids) > 1 && i < len(ids) && len(candidates) < sampleRows/10; i++ { // keys may be in large payloads
			candidates, valueOf[ids[i]] = append(candidates, ids[i]), value
		}
	}
	seen := map[[2]string]bool{}
	err = s.eachRow(ctx, candidates, keyFields, func(r *row) {
		if r.Key != nil {
			place := [2]string{valueOf[r.Row], *r.Key}
			tied, seen[place] = tied || seen[place], true
		}
	})
	return tied, err
}

// adviseIndex names the index that spares each pass a scan of the sent rows.
func (s *Store) adviseIndex(ctx context.Context) {
	marker := s.m.Columns.Status
	if s.m.Marker == mapping.ByNullTime {
		marker = s.m.Columns.SentAt
	}
	if marker == "" || s.deletes() || slices.ContainsFunc(s.Indexes, func(x db.Index) bool { return s.findsUnsent(ctx, x, marker) }) {
		return
	}
	parts := companionParts(s.Table)
	var terms []string
	for _, column := range append([]string{marker}, s.orderColumns()...) {
		terms = append(terms, s.sql.IndexTerm(s.column(column)))
	}
	s.diagnoses.Add(&diagnosis.Diagnosis{ID: diagnosis.TableIndex,
		Reason: "table " + s.Table + ": no index finds its unsent rows, so polling scans the table and slows down as it grows",
		Lead:   "; consider: ", Fix: s.sql.CreateIndex("postrider_unsent", parts[len(parts)-1]+"_unsent", s.Table, terms)})
}
