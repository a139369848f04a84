package sqlstore

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay"
)

const defaultListLimit = 50

// List implements relay.Admin.
func (a *Admin) List(ctx context.Context, f relay.Filter) ([]relay.EventRow, error) {
	rows, err := a.events(ctx, f, false)
	return rows, during("list events", err)
}

// Newest is List in reverse order. f.After is the last row of the previous page.
func (a *Admin) Newest(ctx context.Context, f relay.Filter) ([]relay.EventRow, error) {
	reversed := *a
	reversed.descending = true
	return reversed.List(ctx, f)
}

// Get implements relay.Admin.
func (a *Admin) Get(ctx context.Context, eventID string) (relay.EventRow, bool, error) {
	rows, err := a.events(ctx, relay.Filter{EventIDs: []string{eventID}, Limit: 1}, true)
	if len(rows) == 0 {
		return relay.EventRow{}, false, during("read event", err)
	}
	return rows[0], true, nil
}

func during(action string, err error) error {
	if err == nil || relay.AsSetup(err) != nil {
		return err
	}
	return fmt.Errorf("%s: %w", action, err)
}

// page returns the text after FROM that selects the first f.Limit rows of the filter, in row order. If states
// are given, a row must also be in one of them.
func (a *Admin) page(ctx context.Context, f relay.Filter, states ...relay.State) (string, []any, error) {
	where, args, err := a.where(f)
	if err != nil {
		return "", nil, err
	}
	if len(states) > 0 {
		where += " AND " + a.is(states...)
	} else {
		states = f.States
	}
	if len(f.EventIDs) > 0 {
		states = nil // event ids have their own index
	}
	if slices.Equal(states, []relay.State{relay.StateUnknown}) {
		ids, complete, err := new(UnknownScan).find(ctx, a)
		if err != nil {
			return "", nil, err
		}
		if complete {
			where = a.RowIn(ids) + " AND " + opaque(where)
		}
	}
	from, order, err := a.source(ctx, states...)
	if a.descending {
		order += " DESC"
	}
	return fmt.Sprintf("%s WHERE %s ORDER BY %s LIMIT %d", from, where, order, f.Limit), args, err
}

func (a *Admin) micros(column string) string {
	if column == "" {
		return "NULL"
	}
	return a.Micros(column)
}

func (a *Admin) events(ctx context.Context, f relay.Filter, withPayload bool) (rows []relay.EventRow, err error) {
	if f.Limit <= 0 {
		f.Limit = defaultListLimit
	}
	if a.Mapped != nil {
		err = a.Walk(ctx, f, func(row *relay.EventRow) error {
			if !withPayload {
				row.Payload = nil
			}
			rows = append(rows, *row)
			return nil
		})
		return rows, err
	}
	from, args, err := a.page(ctx, f)
	if err != nil {
		return nil, err
	}
	if withPayload {
		return a.eventsFrom(ctx, a.Payload, from, args...)
	}
	return a.eventsFrom(ctx, "NULL", from, args...)
}

// eventsFrom returns the rows of a query, given its text after FROM.
func (a *Admin) eventsFrom(ctx context.Context, payload, from string, args ...any) ([]relay.EventRow, error) {
	stateName := "CASE"
	for _, s := range []relay.State{relay.StateNew, relay.StateFailed, relay.StateSending, relay.StateSent, relay.StateDead, relay.StateDiscarded} {
		stateName += fmt.Sprintf(" WHEN %s THEN '%s'", a.is(s), s)
	}
	var list []string
	add := func(expr string) int { // aliased, so that ORDER BY cannot mean a result column
		list = append(list, fmt.Sprintf("%s AS postrider_%d", expr, len(list)))
		return len(list) - 1
	}
	text := func(column string) int { return add(a.Text(column)) }
	at := func(column string) int { return add(a.micros(column)) }
	c := &a.Columns
	row, state, key, body, attempts, now := add(a.Row), add(stateName+" END"), add(a.Key), add(payload), add(a.attempts()), add(a.Now)
	id, aggregateType, aggregateID, eventType := add(a.EventID), text(c.AggregateType), text(c.AggregateID), text(c.EventType)
	topic, headers, status, lastError := text(c.Topic), text(c.Headers), text(c.Status), text(c.LastError)
	created, next, updated, sent := at(c.CreatedAt), at(c.NextRetryAt), at(c.UpdatedAt), at(c.SentAt)
	kafkaTopic, partition, offset := text(c.KafkaTopic), text(c.KafkaPartition), text(c.KafkaOffset)
	rows, err := a.Query(ctx, "SELECT "+strings.Join(list, ", ")+" FROM "+from, args...)
	if err != nil {
		return nil, err
	}
	var out []relay.EventRow
	for _, r := range rows {
		e := relay.EventRow{
			Event: relay.Event{
				Row: relay.RowID(r[row].String), State: cmp.Or(relay.State(r[state].String), relay.StateUnknown), ID: r[id].String,
				AggregateType: r[aggregateType].String, AggregateID: r[aggregateID].String, Type: r[eventType].String,
				Topic: r[topic].String, RetryCount: int(r.int(attempts)), CreatedAt: r.time(created),
			},
			Status: r[status].String, LastError: r[lastError].String, UpdatedAt: r.time(updated), SentAt: r.time(sent),
		}
		if e.State == relay.StateDiscarded {
			e.State, e.Discarded = relay.StateDead, true
		}
		if e.State != relay.StateDead {
			e.NextRetryAt = r.time(next)
		}
		if r[key].Valid {
			e.Key = &r[key].String
		}
		if r[body].Valid {
			e.Payload = []byte(r[body].String)
		}
		if r[headers].Valid {
			e.Headers, e.Malformed = relay.DecodeHeaders([]byte(r[headers].String))
		}
		if r[created].Valid {
			e.Age = max(0, r.time(now).Sub(e.CreatedAt))
		}
		if r[offset].Valid {
			e.Receipt = &relay.Receipt{Topic: r[kafkaTopic].String, Partition: int32(r.int(partition)), Offset: r.int(offset)}
		}
		if a.Decode != nil {
			a.Decode(&e.Event)
		}
		out = append(out, e)
	}
	return out, nil
}
