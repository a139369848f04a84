package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"math/big"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// plain is the Layout of the tables that a driver has a plan for: an integer id gives the order, each field has
// a column, and failures are kept in the row. The driver supplies the Dialect and the Indexes.
type plain struct{ *Admin }

func (a plain) Shape() Shape {
	id := []SortColumn{{Name: a.Columns.ID, Expr: cmp.Or(a.ID, a.Row), Literal: a.Row}}
	return Shape{
		ID: id, Order: id, Integer: true, Payload: []string{a.Columns.Payload}, PageRows: batchRows,
		KeepsSent: a.Columns.Status != "" && a.States.Sent != "",
		Size:      fmt.Sprintf("coalesce(octet_length(%s), 0) + coalesce(octet_length(%s), 0)", a.Payload, a.Text(a.Columns.Headers)),
	}
}

func (plain) IDValues(id string) []string {
	if n, ok := new(big.Int).SetString(id, 10); ok { // ids may be signed or unsigned
		return []string{n.String()}
	}
	return nil
}

func (a plain) RowIn(ids []string) string { return a.Row + " IN (" + strings.Join(ids, ", ") + ")" }

func (a plain) CompareTime(column, operator string, micros int64) string {
	return a.Compare(column, operator, micros)
}

func (a plain) State(s event.State) string {
	if a.Columns.Status == "" {
		switch s {
		case event.StateNew:
			return "NOT " + a.is(event.StateFailed, event.StateDead)
		case event.StateFailed:
			return "(" + a.Admin.RowIn(a.Remembered[s]) + " OR " + a.Is.ShowsFailure + ") AND NOT " + a.is(event.StateDead)
		}
		return a.Admin.RowIn(a.Remembered[s])
	}
	if s == event.StateNew && a.Is.FailedIsNew {
		return a.Is.Pending + " AND (" + a.Is.ShowsFailure + ") IS NOT TRUE"
	}
	return cmp.Or(map[event.State]string{
		event.StateNew: a.Is.Pending, event.StateFailed: a.Is.ShowsFailure, event.StateSending: a.Is.Claimed, event.StateAbandoned: a.Is.Abandoned,
		event.StateSent: a.Is.Sent, event.StateDead: a.Is.Dead, event.StateDiscarded: a.Is.Discarded, event.StateUnknown: a.Is.Unknown,
	}[s], "FALSE")
}

func (a plain) attempts() string {
	if a.Columns.RetryCount == "" {
		return "0"
	}
	return "coalesce(" + a.Quote(a.Columns.RetryCount) + ", 0)"
}

// Candidates refuses a filter on an unmapped column: ignoring it would select too many rows, and matching nothing
// would hide the mistake.
func (a plain) Candidates(ctx context.Context, f event.Filter) (condition string, args []any, err error) {
	if a.Encode != nil {
		f = a.Encode(f)
	}
	within, err := a.Within(ctx, f.Period)
	if err != nil {
		return "", nil, err
	}
	bind := a.binder(&args)
	c, parts := &a.Columns, []string{within}
	for _, term := range []struct {
		used         bool
		name, column string
		sql          func() string
	}{
		{len(f.EventIDs) > 0, "id", c.ID, func() string { return a.EventIDs(f.EventIDs, bind) }},
		{f.Type != "", "event_type", c.EventType, func() string { return a.Text(c.EventType) + " = " + bind(f.Type) }},
		{f.AggregateType != "", "aggregate_type", c.AggregateType, func() string { return a.Text(c.AggregateType) + " = " + bind(f.AggregateType) }},
		{f.Key != "", "message_key", c.MessageKey + c.AggregateID, func() string { return a.Key + " = " + bind(f.Key) }},
		{f.Topic != "", "topic", c.Topic, func() string { return a.Text(c.Topic) + " = " + bind(f.Topic) }},
		{f.Error != "", "last_error", c.LastError, func() string { return a.Contains + "(" + a.Text(c.LastError) + ", " + bind(f.Error) + ") > 0" }},
	} {
		if !term.used {
			continue
		}
		if term.column == "" {
			return "", nil, NotMapped(a.Name, term.name)
		}
		parts = append(parts, term.sql())
	}
	if len(f.EventIDs) == 0 && slices.Equal(f.States, []event.State{event.StateUnknown}) {
		ids, complete, err := new(UnknownScan).find(ctx, a.Admin)
		if err != nil {
			return "", nil, err
		} else if complete {
			parts = append(parts, a.Admin.RowIn(ids))
		}
	}
	return strings.Join(parts, " AND "), args, nil
}

// CountKeys groups in Go, because a collation may equate keys that the relay keeps apart.
func (a plain) CountKeys(ctx context.Context, from string) (map[string]int64, int, error) {
	rows, err := a.Query(ctx, "SELECT "+a.Key+" FROM "+from)
	keys := map[string]int64{}
	for _, r := range rows {
		if !r[0].Valid {
			continue
		}
		e := event.Event{Key: &r[0].String}
		if a.Decode != nil {
			a.Decode(&e)
		}
		keys[*e.Key]++
	}
	return keys, len(rows), err
}

func (a plain) Read(ctx context.Context, where string, payloads bool) ([]event.EventRow, error) {
	payload := "NULL"
	if payloads {
		payload = a.Payload
	}
	var states []state.Branch
	for _, s := range []event.State{event.StateNew, event.StateFailed, event.StateSending, event.StateSent, event.StateDead, event.StateDiscarded} {
		states = append(states, state.Branch{Condition: a.is(s), State: s})
	}
	var list []string
	add := func(expr string) int { // aliased, so that ORDER BY cannot mean a result column
		list = append(list, fmt.Sprintf("%s AS postrider_%d", expr, len(list)))
		return len(list) - 1
	}
	text := func(column string) int { return add(a.Text(column)) }
	at := func(column string) int { return add(a.micros(column)) }
	c := &a.Columns
	row, name, key, body, attempts, now := add(a.Row), add(state.Case(event.StateUnknown, states...)), add(a.Key), add(payload), add(a.attempts()), add(a.Now)
	id, aggregateType, aggregateID, eventType := add(a.EventID), text(c.AggregateType), text(c.AggregateID), text(c.EventType)
	topic, headers, status, lastError := text(c.Topic), text(c.Headers), text(c.Status), text(c.LastError)
	created, next, updated, sent := at(c.CreatedAt), at(c.NextRetryAt), at(c.UpdatedAt), at(c.SentAt)
	kafkaTopic, partition, offset := text(c.KafkaTopic), text(c.KafkaPartition), text(c.KafkaOffset)
	ahead := add("CASE WHEN " + a.ahead() + " THEN 1 END")
	rows, err := a.Query(ctx, "SELECT "+strings.Join(list, ", ")+" FROM "+a.Table+" WHERE "+where)
	if err != nil {
		return nil, err
	}
	var out []event.EventRow
	for _, r := range rows {
		e := event.EventRow{
			Event: event.Event{
				Row: event.RowID(r[row].String), State: event.State(r[name].String), ID: r[id].String,
				AggregateType: r[aggregateType].String, AggregateID: r[aggregateID].String, Type: r[eventType].String,
				Topic: r[topic].String, RetryCount: int(r.Int(attempts)), CreatedAt: r.Time(created),
			},
			Status: r[status].String, LastError: r[lastError].String, UpdatedAt: r.Time(updated), SentAt: r.Time(sent), BlocksKey: r[ahead].Valid,
		}
		if e.State == event.StateDiscarded {
			e.State, e.Discarded = event.StateDead, true
		}
		if e.State != event.StateDead {
			e.NextRetryAt = r.Time(next)
		}
		if r[key].Valid {
			e.Key = &r[key].String
		}
		if r[body].Valid {
			e.Payload = []byte(r[body].String)
		}
		if r[headers].Valid {
			e.Headers, e.Malformed = event.DecodeHeaders([]byte(r[headers].String))
		}
		if r[created].Valid {
			e.Age = max(0, r.Time(now).Sub(e.CreatedAt))
		}
		if r[offset].Valid {
			e.Receipt = &event.Receipt{Topic: r[kafkaTopic].String, Partition: int32(r.Int(partition)), Offset: r.Int(offset)}
		}
		if a.Decode != nil {
			a.Decode(&e.Event)
		}
		out = append(out, e)
	}
	return out, nil
}
