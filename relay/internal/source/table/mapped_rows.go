package table

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// row is an outbox row with its retry state. Its State may also be StateDiscarded or StateUnknown.
type row struct {
	event.Event
	tag     string
	dueIn   time.Duration // 0 when due
	delayed time.Time     // its due time, if state.Conditions.Delayed would hold
	readAt  time.Time     // by the database's clock
	ahead   bool          // it is neither due nor scheduled, and so blocks its key
	tracked bool          // it has a companion row
	replay  bool
}

// maxDueIn keeps a time in the year 9999 from overflowing a Duration.
const maxDueIn = 100 * 365 * 24 * time.Hour

var (
	keyFields = []mapping.Field{mapping.MessageKey, mapping.AggregateID}
	allFields = []mapping.Field{mapping.EventID, mapping.AggregateType, mapping.AggregateID, mapping.EventType, mapping.Topic,
		mapping.MessageKey, mapping.Payload, mapping.Headers, mapping.ContentType}
)

func (r *row) unsettled() bool { return state.IsUnsettled(r.State) }

func (r *row) sendable() bool { return r.unsettled() && r.State != event.StateDead && r.dueIn == 0 }

// input reads a column for mapping.Fill.
func (s *Store) input(column string) string {
	switch {
	case s.Engine == outbox.MySQL && s.column(column).Type == "timestamp" && s.m.IsExtra(column):
		return s.micros(column)
	case column == s.m.Columns.Payload, !s.m.Identifies(column):
		return s.raw(column)
	case column == s.m.Columns.EventID:
		return s.sql.EventID(s.ref(column))
	}
	return s.text(column)
}

// selectList reads what decode needs from joined. Only the given record fields are meaningful afterwards.
func (s *Store) selectList(fields ...mapping.Field) string {
	list := []string{s.rowID(), s.tag(), s.state(), s.attempts(), s.due(), "c.replay + CASE WHEN c.last_error = '' THEN 2 ELSE 0 END",
		s.sql.Now(), s.sql.EventMicros(s.ref(s.m.Columns.CreatedAt)), "CASE WHEN " + s.schedules().Ahead + " THEN 1 END", "NULL"}
	if slices.Contains(fields, mapping.EventID) {
		list[len(list)-1] = cmp.Or(s.digest(), "NULL")
	}
	wanted := s.m.InputsOf(fields...)
	for i, column := range s.m.Inputs {
		if slices.Contains(wanted, i) {
			list = append(list, s.input(column))
		} else {
			list = append(list, "NULL")
		}
	}
	return strings.Join(list, ", ")
}

// decode copies a row of selectList. Further columns may follow.
func (s *Store) decode(values [][]byte) *row {
	const hasReplayHeader, hasNoError = 1, 2
	companion := integer(values[5])
	r := &row{tag: string(values[1]), tracked: values[5] != nil, replay: companion&hasReplayHeader != 0}
	r.Row, r.State, r.RetryCount = event.RowID(values[0]), event.State(values[2]), int(integer(values[3]))
	now := integer(values[6])
	r.dueIn = time.Duration(min(max(integer(values[4])-now, 0), maxDueIn.Microseconds())) * time.Microsecond
	if r.CreatedAt = mapping.CreatedAt(time.UnixMicro(integer(values[7]))); !r.CreatedAt.IsZero() {
		r.Age = max(time.UnixMicro(now).Sub(r.CreatedAt), 0)
	}
	untried := r.State == event.StateNew && !r.tracked
	if due := time.UnixMicro(integer(values[4])); values[4] != nil && untried && due.Sub(r.CreatedAt) > state.ClockJitter {
		r.delayed = due
	}
	if untried && r.RetryCount == 0 || companion&(hasReplayHeader|hasNoError) != 0 { // No failure has set the due time.
		r.Delay = min(max(time.UnixMicro(integer(values[4])).Sub(r.CreatedAt), 0), r.Age)
	}
	r.readAt, r.ahead = time.UnixMicro(now), untried && values[8] != nil && r.dueIn > 0
	inputs := values[10:][:len(s.m.Inputs)]
	s.m.Fill(&r.Event, inputs)
	r.Tag = string(values[9])
	r.Payload = bytes.Clone(r.Payload)
	for i := range r.Headers {
		r.Headers[i].Value = bytes.Clone(r.Headers[i].Value)
	}
	if r.replay && !event.Replayed(&r.Event) {
		r.Headers = append(r.Headers, event.Header{Name: event.ReplayHeader, Value: []byte("true")})
	}
	return r
}

// eachRow reads those of ids that exist, in no particular order.
func (s *Store) eachRow(ctx context.Context, ids []event.RowID, fields []mapping.Field, each func(*row)) error {
	for part := range slices.Chunk(ids, s.rowsPerStatement()) {
		query := "SELECT " + s.selectList(fields...) + " FROM " + s.joined(s.idIndex) + " WHERE " + s.rowsIn(part)
		if err := s.db.Read(ctx, query, func(values [][]byte) error { each(s.decode(values)); return nil }); err != nil {
			return err
		}
	}
	return nil
}

// lookup reads rows by id, without payloads. A row that is not in the result does not exist.
func (s *Store) lookup(ctx context.Context, ids []event.RowID, fields ...mapping.Field) (map[event.RowID]*row, error) {
	rows := make(map[event.RowID]*row, len(ids))
	err := s.eachRow(ctx, ids, fields, func(r *row) { r.Payload, rows[r.Row] = nil, r })
	if err == nil && s.zonedID() {
		err = s.addRespelled(ctx, rows, ids, fields)
	}
	if err == nil && len(rows) < len(ids) {
		err = s.db.Ready(ctx, true) // row security may be hiding the rest
	}
	return rows, err
}

// rowIDs returns the first column of a query.
func (s *Store) rowIDs(ctx context.Context, query string) (ids []event.RowID, err error) {
	err = s.db.Read(ctx, query, func(values [][]byte) error {
		ids = append(ids, event.RowID(values[0]))
		return nil
	})
	return ids, err
}

// filter returns those of ids that meet a condition on the outbox table. suffix may be a locking clause.
func (s *Store) filter(ctx context.Context, ids []event.RowID, condition, suffix string) (matches []event.RowID, err error) {
	for part := range slices.Chunk(ids, s.rowsPerStatement()) {
		found, err := s.rowIDs(ctx, fmt.Sprintf("SELECT %s FROM %s t%s WHERE %s AND %s%s", s.rowID(), s.Table, s.idIndex, s.rowsIn(part), unindexed(condition), suffix))
		if err != nil {
			return nil, err
		}
		matches = append(matches, found...)
	}
	return matches, nil
}
