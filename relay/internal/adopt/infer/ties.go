package infer

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/db/dialects"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// orderRows bounds the rows whose order is compared.
const orderRows = 1_000

// checkTies warns if events of one key are equal in the order columns, and no integer id decides between them.
func (in *inference) checkTies(ctx context.Context, cfg *config.Loaded, m *mapping.Mapping) {
	order, created := mapEach(m.OrderBy, in.column), in.column(m.Columns.CreatedAt)
	if order == nil && created != nil {
		order = []*column{created}
	}
	switch {
	case order == nil, m.Unordered, every(mapEach(m.ID, in.column), isInteger):
	case cfg.LogOnly() && cfg.Relay.Snapshot == config.SnapshotNever:
	case in.hasRowID(ctx): // The rowid decides.
	case order[0].serial:
		if created != nil && !slices.Contains(m.ID, order[0].name) {
			in.checkAddedCounter(ctx, m, order[0], created)
		}
	case !in.tied(ctx, m, order):
	case cfg.LogOnly():
		in.warn("some rows have the same %s, so their order in the snapshot is unknown; later events are published in commit order", listOf(order))
	default:
		remedy := in.orderRemedy(ctx)
		if in.dialect != outbox.SQLite {
			remedy += "; or use log tailing (relay.after_send: leave), which keeps commit order"
		}
		in.warn("some rows have the same %s, so their order is unknown; %s", listOf(order), remedy)
	}
}

func (in *inference) orderRemedy(ctx context.Context) string {
	advice := db.OrderAdvice{Catalog: mapping.CatalogOf(in.quoted(), names(in.columns)), Dialect: dialects.For(in.dialect)}
	if serial := filter(in.columns, isSerial); serial != nil {
		advice.Counter = serial[0].name
	}
	advice.Partitioned = in.dialect == outbox.Postgres && in.list(ctx, pgdialect.PartitionedQuery(in.quoted())) != nil
	return advice.Remedy()
}

func (t *table) tied(ctx context.Context, m *mapping.Mapping, order []*column) bool {
	for _, rows := range t.newestByKey(ctx, m, order, anyRow) {
		if repeats(mapEach(rows, func(row []string) string { return strings.Join(row, "\x00") })) {
			return true
		}
	}
	return false
}

// checkAddedCounter warns if the counter seems to have been added after the pending rows were written.
func (in *inference) checkAddedCounter(ctx context.Context, m *mapping.Mapping, counter, created *column) {
	pending := in.selected(m.Where)
	if m.Marker != mapping.ByExistence {
		pending = in.backlog(ctx, m).pending
	}
	for _, rows := range in.newestByKey(ctx, m, []*column{counter, created}, pending) {
		slices.SortFunc(rows, func(a, b []string) int { return cmp.Compare(number(a[0]), number(b[0])) })
		if !slices.IsSortedFunc(rows, func(a, b []string) int { return parseExactTime(a[1]).Compare(parseExactTime(b[1])) }) {
			in.warn("%s and %s order some pending rows differently; if %[1]s was added after they were written, it has numbered them in storage order, "+
				"so set outbox.order_by: %[3]s until they are sent", counter.name, created.name, flow(created.name+", "+counter.name))
			return
		}
	}
}

// newestByKey reads the columns of the rows that are highest in the first one, and groups them by record key. The usual
// sample would not do, because neighbors by a random id were not written together.
func (t *table) newestByKey(ctx context.Context, m *mapping.Mapping, columns []*column, condition string) map[string][][]string {
	read := slices.Concat(columns, t.inputsOf(m, mapping.MessageKey, mapping.AggregateID))
	// The subquery keeps payloads, which may hold the key, out of the sort.
	query := fmt.Sprintf("SELECT %[1]s FROM %[2]s WHERE %[3]s AND %[4]s IN "+
		"(SELECT v FROM (SELECT %[4]s AS v FROM %[2]s WHERE %[3]s AND %[4]s IS NOT NULL ORDER BY 1 DESC LIMIT %[5]d) newest) LIMIT %[5]d",
		strings.Join(mapEach(read, t.cut), ", "), t.quoted(), condition, t.ref(columns[0]), orderRows)
	byKey := map[string][][]string{}
	t.each(ctx, query, nil, func(row []sql.NullString) {
		key := keyOf(m, read, row)
		if len(read) == len(columns) { // A table without keys may rely on a topic with one partition.
			key = new("")
		}
		if key != nil {
			byKey[*key] = append(byKey[*key], texts(row[:len(columns)]))
		}
	})
	return byKey
}
