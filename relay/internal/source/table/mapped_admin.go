package table

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// maxListed bounds the ids held at once. Pages grow to this size because, without an index on the order, each
// of them scans the table.
const maxListed = 50_000

// adminTable implements sqlstore.Layout.
type adminTable struct{ *Store }

func asRowIDs(ids []string) []event.RowID {
	rows := make([]event.RowID, len(ids))
	for i, id := range ids {
		rows[i] = event.RowID(id)
	}
	return rows
}

func (a adminTable) Shape() sqlstore.Shape {
	shape := sqlstore.Shape{
		ID: a.sortColumns(a.m.ID), Order: a.sortColumns(a.order), Integer: a.integerID(),
		Unordered: !a.RowIDs && (a.m.Unordered || len(a.orderColumns()) == 0),
		ByTime:    !a.RowIDs && !a.integerID() && slices.Equal(a.orderColumns(), []string{a.m.Columns.CreatedAt}),
		KeepsSent: a.m.Marker == mapping.ByNullTime || len(a.ownValues(a.states.Sent)) > 0,
		Size:      "0", PageRows: maxListed,
	}
	shape.NeedsSort = a.order[0] != a.m.ID[0] &&
		!slices.ContainsFunc(a.Indexes, func(x db.Index) bool { return !x.Partial && slices.Index(x.Columns, a.order[0]) == 0 })
	for _, i := range a.m.InputsOf(mapping.Payload, mapping.Headers) {
		shape.Size += " + coalesce(octet_length(" + a.raw(a.m.Inputs[i]) + "), 0)"
	}
	topic := a.m.Columns.Topic
	others := slices.DeleteFunc(slices.Clone(allFields), func(f mapping.Field) bool { return f == mapping.Topic })
	shape.SharedTopic = topic == a.tagColumn || slices.Contains(a.m.ID, topic) || slices.Contains(a.order, topic) ||
		slices.ContainsFunc(a.m.Where, func(c mapping.Condition) bool { return c.Column == topic }) ||
		slices.ContainsFunc(a.m.InputsOf(others...), func(i int) bool { return a.m.Inputs[i] == topic })
	for _, i := range a.m.InputsOf(mapping.Payload) {
		shape.Payload = append(shape.Payload, a.m.Inputs[i])
	}
	return shape
}

func (a adminTable) sortColumns(names []string) (columns []sqlstore.SortColumn) {
	for _, name := range names {
		columns = append(columns, sqlstore.SortColumn{Name: name, Expr: a.col(name), Nullable: a.column(name).Nullable, Literal: a.sql.SortLiteral(a.ref(name))})
	}
	return columns
}

func (a adminTable) IDValues(id string) []string { return a.sql.IDValues(a.key(), event.RowID(id)) }

func (a adminTable) RowIn(ids []string) string { return a.rowsIn(asRowIDs(ids)) }

func (a adminTable) Delete(ids []string, condition string) (string, []any) {
	return a.delete(asRowIDs(ids), condition), nil
}

// withCompanion lets a statement on the outbox table alone use an expression that refers to the companion.
func (a adminTable) withCompanion(expr string) string {
	companion := noCompanion + " c ON FALSE"
	if a.hasCompanion {
		companion = a.companion + " c ON " + a.sameEvent()
	}
	return "(SELECT " + expr + " FROM (SELECT 1 AS n) one_row LEFT JOIN " + companion + ")"
}

func (a adminTable) State(state event.State) string {
	marked := a.unsent()
	switch state {
	case event.StateSent:
		return a.selected() + " AND " + a.sent()
	case event.StateUnknown:
		if a.m.Marker != mapping.ByStatus {
			return "FALSE"
		}
		return fmt.Sprintf("%s AND (%s OR %s) IS NOT TRUE", a.selected(), a.sent(), marked)
	case event.StateAbandoned:
		return fmt.Sprintf("%s AND coalesce(%s, 0) <= %s", a.State(event.StateSending), a.withCompanion(a.due()), a.sql.Now())
	case event.StateSending:
		marked = a.hasStatus(a.states.Sending)
	}
	return marked + " AND " + a.withCompanion(a.state()) + " = " + a.sql.Literal(string(state))
}

func (a adminTable) DeadBefore(cutoff time.Time, rowIsOld string) string {
	unblocked := a.State(event.StateDead)
	if a.options.OnDead != event.OnDeadSkip {
		for i, column := range []string{a.m.Columns.MessageKey, a.m.Columns.AggregateID} {
			if column != "" {
				unblocked += " AND " + a.col(column) + " IS NULL"
			} else if a.m.Has(keyFields[i]) { // SQL cannot tell whether a computed key is missing
				unblocked = "FALSE"
			}
		}
	}
	return fmt.Sprintf("(%s OR %s) AND coalesce(%s < %d, %s)", a.State(event.StateDiscarded), unblocked, a.withCompanion("c.updated_at"), cutoff.UnixMicro(), rowIsOld)
}

func (a adminTable) CountKeys(ctx context.Context, from string) (keys map[string]int64, rows int, err error) {
	ids, err := a.rowIDs(ctx, "SELECT "+a.rowID()+" FROM "+from)
	if err != nil {
		return nil, 0, err
	}
	keys = map[string]int64{}
	err = a.eachRow(ctx, ids, keyFields, func(r *row) {
		if r.Key != nil {
			keys[*r.Key]++
		}
	})
	return keys, len(ids), err
}

func (a adminTable) Read(ctx context.Context, where string, payloads bool) (events []event.EventRow, err error) {
	err = a.details(ctx, where, allFields, func(_ *row, e event.EventRow) {
		if !payloads { // it was read because other fields may come from it
			e.Payload = nil
		}
		events = append(events, e)
	})
	return events, err
}

// details reads rows with the columns that only operators need.
func (a adminTable) details(ctx context.Context, where string, fields []mapping.Field, each func(*row, event.EventRow)) error {
	var extra []string
	add := func(expr string) int { extra = append(extra, expr); return len(extra) - 1 }
	c := &a.m.Columns
	status, storedError, ownError := add(a.raw(c.Status)), add("c.last_error"), add(a.raw(c.LastError))
	due, updated, sent := add(a.due()), add("coalesce(c.updated_at, "+a.micros(c.UpdatedAt)+")"), add(a.micros(c.SentAt))
	topic, partition, offset := add(a.raw(c.KafkaTopic)), add(a.raw(c.KafkaPartition)), add(a.raw(c.KafkaOffset))
	query := fmt.Sprintf("SELECT %s, %s FROM %s WHERE %s", a.selectList(fields...), strings.Join(extra, ", "), a.joined(a.idIndex), where)
	return a.db.Read(ctx, query, func(values [][]byte) error {
		r, v := a.decode(values), values[len(values)-len(extra):]
		at := func(i int) time.Time {
			if v[i] == nil {
				return time.Time{}
			}
			return time.UnixMicro(integer(v[i])).UTC()
		}
		e := event.EventRow{Event: r.Event, Status: string(v[status]), LastError: cmp.Or(string(v[storedError]), string(v[ownError])),
			UpdatedAt: at(updated), SentAt: at(sent), Discarded: r.State == event.StateDiscarded, BlocksKey: r.ahead && r.Key != nil}
		if e.Discarded {
			if e.State = event.StateDead; !state.HasDiscardNote(e.LastError) {
				e.LastError = string(v[ownError])
			}
		}
		if e.State != event.StateDead {
			e.NextRetryAt = at(due)
		}
		// The table's own value would show a failed or dead event as pending, unless it has one for that state.
		own := e.State == event.StateNew || len(a.ownValues(state.Word(a.states, e.State))) > 0
		if e.State != event.StateUnknown && (!own || e.Status == "") {
			e.Status = string(e.State)
		}
		if v[offset] != nil {
			e.Receipt = &event.Receipt{Topic: string(v[topic]), Partition: int32(integer(v[partition])), Offset: integer(v[offset])}
		}
		each(r, e)
		return nil
	})
}

// Forget implements sqlstore.Mapped. A relay's sweep would do the same later.
func (a adminTable) Forget(ctx context.Context, ids []string) error {
	if !a.hasCompanion {
		return nil
	}
	if _, err := a.db.Write(ctx, a.deleteRetries(asRowIDs(ids))); err != nil {
		return fmt.Errorf("delete from %s: %w", a.companion, err)
	}
	return nil
}
