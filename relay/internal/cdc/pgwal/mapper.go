package pgwal

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/pgtable"
	"github.com/postrider/postrider/relay/internal/sqlstore"
)

// eventColumns drops the columns that only marking needs, so that changes to them cannot stop a stream.
func eventColumns(c relay.Columns) relay.Columns {
	c.RetryCount, c.NextRetryAt, c.UpdatedAt, c.SentAt, c.KafkaTopic, c.KafkaPartition, c.KafkaOffset = "", "", "", "", "", "", ""
	if c.LastError != "" {
		c.LastError = strings.TrimSuffix(c.LastError, "?") + "?"
	}
	return c
}

func columnNames(c relay.Columns) (names []string) {
	for _, f := range sqlstore.Fields(&c) {
		if *f.Column != "" && !slices.Contains(names, *f.Column) {
			names = append(names, *f.Column)
		}
	}
	return names
}

type column struct {
	name string
	oid  uint32 // of the base type
}

// field locates a logical column in a row. Its index is -1 if the table has none.
type field struct {
	index int
	oid   uint32
}

func (f field) raw(row [][]byte) []byte {
	if f.index < 0 {
		return nil
	}
	return row[f.index]
}

// appendTo appends the value as the store reads it: the bytes of a bytea, and otherwise its cast to text, which for
// a few types differs from the output format.
func (f field) appendTo(dst []byte, row [][]byte) ([]byte, error) {
	raw := f.raw(row)
	if raw == nil {
		return dst, nil
	}
	switch f.oid {
	case pgtype.ByteaOID:
		digits, ok := bytes.CutPrefix(raw, []byte(`\x`))
		if !ok {
			return nil, errors.New("bytea_output is not hex")
		}
		return hex.AppendDecode(dst, digits)
	case pgtype.BPCharOID:
		raw = bytes.TrimRight(raw, " ")
	case pgtype.BoolOID:
		return strconv.AppendBool(dst, string(raw) == "t"), nil
	case pgtype.InetOID:
		if bytes.ContainsRune(raw, '/') {
			break
		}
		if bytes.ContainsRune(raw, ':') {
			return append(append(dst, raw...), "/128"...), nil
		}
		return append(append(dst, raw...), "/32"...), nil
	}
	return append(dst, raw...), nil
}

// mapper turns rows in PostgreSQL's text format into events, for one version of the table.
type mapper struct {
	cols   relay.Columns
	states relay.States
	width  int
	times  *timeParser

	id, eventID, aggregateType, aggregateID, eventType, topic, messageKey field
	payload, headers, status, lastError, createdAt                        field

	scratch []byte
}

func (l *walLog) newMapper(t *pgtable.Table, columns []column) (*mapper, error) {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.name
	}
	c := l.options.Table.Columns
	err := sqlstore.Resolver{Table: t.Name, Columns: strings.Join(names, ", "), Find: func(name string) string {
		if slices.Contains(names, name) {
			return name
		}
		return ""
	}}.Resolve(&c, new([]string))
	if err != nil {
		if setup := relay.AsSetup(err); setup != nil {
			setup.Reason += " at this point in the WAL"
			setup.Fix = `in outbox.columns, write a renamed column as "new|old", and an added or dropped one as "name?"`
		}
		return nil, err
	}
	find := func(name string) field {
		if i := slices.Index(names, name); i >= 0 {
			return field{i, columns[i].oid}
		}
		return field{index: -1}
	}
	return &mapper{
		cols: c, states: t.States, width: len(columns), times: newTimeParser(l, t.Zone, find(c.CreatedAt).oid),
		id: find(c.ID), eventID: find(cmp.Or(c.EventID, c.ID)), aggregateType: find(c.AggregateType), aggregateID: find(c.AggregateID),
		eventType: find(c.EventType), topic: find(c.Topic), messageKey: find(c.MessageKey), payload: find(c.Payload),
		headers: find(c.Headers), status: find(c.Status), lastError: find(c.LastError), createdAt: find(c.CreatedAt),
	}, nil
}

// event copies what it needs from row. It returns nil for a row that is already sent or discarded, such as one
// restored from an archive.
func (m *mapper) event(ctx context.Context, row [][]byte, now time.Time) (_ *relay.Event, err error) {
	if len(row) != m.width {
		return nil, fmt.Errorf("a row has %d columns, expected %d", len(row), m.width)
	}
	key := m.messageKey
	if key.raw(row) == nil {
		key = m.aggregateID
	}
	id := m.id
	if id.oid == pgtype.ByteaOID { // a row id is printable
		id.oid = pgtype.TextOID
	}

	// One allocation holds all strings, and another the event and its key.
	fields := [...]field{id, m.eventID, m.aggregateType, m.aggregateID, m.eventType, m.topic, key, m.status}
	var bounds [len(fields) + 1]int
	m.scratch = m.scratch[:0]
	for i, f := range fields {
		if m.scratch, err = f.appendTo(m.scratch, row); err != nil {
			return nil, err
		}
		bounds[i+1] = len(m.scratch)
	}
	all := string(m.scratch)
	keyed := new(struct {
		event relay.Event
		key   string
	})
	e := &keyed.event
	text := func(i int) string { return all[bounds[i]:bounds[i+1]] }
	e.Row, e.ID, e.AggregateType, e.AggregateID, e.Type, e.Topic = relay.RowID(text(0)), text(1), text(2), text(3), text(4), text(5)
	if key.raw(row) != nil {
		keyed.key, e.Key = text(6), &keyed.key
	}
	e.State = relay.StateNew
	e.Headers, e.Malformed = relay.DecodeHeaders(m.headers.raw(row))

	switch status := text(7); sqlstore.StateOf(&m.cols, m.states, status, 0, func(a, b string) bool { return a == b }) {
	case relay.StateNew, relay.StateFailed, relay.StateSending:
	case relay.StateSent:
		return nil, nil
	case relay.StateDead:
		if bytes.HasPrefix(m.lastError.raw(row), []byte(sqlstore.DiscardedPrefix)) {
			return nil, nil
		}
		e.Malformed = errors.New("the row is marked as dead in the outbox table")
	default:
		e.Malformed = fmt.Errorf("status %.40q is not in outbox.states", status)
	}

	if m.payload.raw(row) != nil {
		if e.Payload, err = m.payload.appendTo([]byte{}, row); err != nil {
			return nil, fmt.Errorf("read the payload of row %q: %w", e.Row, err)
		}
	}
	if e.CreatedAt, err = m.times.parse(ctx, m.createdAt.raw(row)); err != nil {
		return nil, fmt.Errorf("read created_at of row %q: %w", e.Row, err)
	}
	if !e.CreatedAt.IsZero() {
		e.Age = max(0, now.Sub(e.CreatedAt))
	}
	return e, nil
}
