package pgwal

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5/pgtype"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// columnNames lists the columns that make an event.
func columnNames(m *mapping.Log) []string {
	return slices.DeleteFunc(append(slices.Clone(m.Read), m.Columns.CreatedAt, m.Columns.NextRetryAt), func(name string) bool { return name == "" })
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

// value returns the column as the store reads it: the bytes of a bytea, and otherwise its cast to text, which for
// a few types differs from the output format. It may use the empty buffer dst.
func (f field) value(dst []byte, row [][]byte) ([]byte, error) {
	raw := f.raw(row)
	if raw == nil {
		return nil, nil
	}
	switch f.oid {
	case pgtype.ByteaOID:
		digits, ok := bytes.CutPrefix(raw, []byte(`\x`))
		if !ok {
			return nil, errors.New("bytea_output is not hex")
		}
		return hex.AppendDecode(dst, digits)
	case pgtype.BPCharOID:
		raw = raw[:len(bytes.TrimRight(raw, " "))]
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
	return raw, nil
}

// mapper turns rows in PostgreSQL's text format into events, for one version of the table.
type mapper struct {
	*mapping.Log
	width        int
	charset      *pgtable.Charset
	times        *timeParser
	fields       []field // of Log.Read
	id           []field
	createdAt    field
	sentAt       field
	due          field
	dueTimes     *timeParser
	updatedAt    field
	updateTimes  *timeParser
	largeObjects bool // see mayHoldLargeObjects

	values, buffers [][]byte // reused from row to row
}

func (l *walLog) newMapper(t *pgtable.Table, columns []column) (*mapper, error) {
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = string(l.access.Charset.Decode([]byte(c.name)))
	}
	resolved, err := mapping.ResolveLog(l.options.Table, mapping.Catalog{Table: t.Name, Columns: strings.Join(names, ", "), Find: func(name string) string {
		if slices.Contains(names, name) {
			return name
		}
		return ""
	}})
	if err != nil {
		if setup := diagnosis.As(err); setup != nil {
			setup.Reason += " at this point in the WAL"
			setup.Fix = diagnosis.Say(`in outbox.columns, write a renamed column as "new|old", and an added or dropped one as "name?"`)
		}
		return nil, err
	}
	find := func(name string) field {
		if i := slices.Index(names, name); i >= 0 {
			return field{i, columns[i].oid}
		}
		return field{index: -1}
	}
	m := &mapper{Log: resolved, charset: l.access.Charset, width: len(columns), createdAt: find(resolved.Columns.CreatedAt), values: make([][]byte, len(resolved.Read))}
	m.times = newTimeParser(l, t.Zone, m.createdAt.oid)
	m.due, m.sentAt = find(resolved.Columns.NextRetryAt), find(resolved.SentTime())
	m.dueTimes = newTimeParser(l, t.Zone, m.due.oid)
	m.updatedAt = find(resolved.UpdatedAt)
	m.updateTimes = newTimeParser(l, t.Zone, m.updatedAt.oid)
	m.IgnoresCase = func(name string) bool { return find(name).oid == pgtype.UUIDOID }
	for _, name := range m.Read {
		m.fields, m.buffers = append(m.fields, find(name)), append(m.buffers, make([]byte, 0, 4096))
	}
	for _, name := range m.ID {
		m.id = append(m.id, find(name))
	}
	m.largeObjects = m.mayHoldLargeObjects()
	return m, nil
}

// event copies what it needs from row. It returns nil for a row that is already sent or discarded, such as one
// restored from an archive. now is by the server's clock.
func (m *mapper) event(ctx context.Context, row [][]byte, written, now time.Time) (_ *event.Event, err error) {
	if len(row) != m.width {
		return nil, fmt.Errorf("a row has %d columns, expected %d", len(row), m.width)
	}
	for i, f := range m.fields {
		if m.values[i], err = f.value(m.buffers[i], row); err != nil {
			return nil, fmt.Errorf("read column %q: %w", m.Read[i], err)
		}
		if f.oid != pgtype.ByteaOID {
			m.values[i] = m.charset.Decode(m.values[i])
		}
	}
	e := new(event.Event)
	if !m.Event(e, m.values) {
		return nil, nil
	}
	if len(m.id) == 1 && m.id[0].oid == pgtype.ByteaOID { // a row id is printable
		e.Row = event.RowID(m.id[0].raw(row))
	}
	if e.CreatedAt, err = m.times.parse(ctx, m.createdAt.raw(row)); err != nil {
		return nil, fmt.Errorf("read created_at of row %q: %w", e.Row, err)
	}
	if e.CreatedAt = mapping.CreatedAt(e.CreatedAt); !e.CreatedAt.IsZero() {
		e.Age = max(0, now.Sub(e.CreatedAt))
	}
	due, err := m.dueTimes.parse(ctx, m.due.raw(row))
	if err != nil {
		return nil, fmt.Errorf("read next_retry_at of row %q: %w", e.Row, err)
	}
	e.Delay = mapping.Delay(e, due)
	e.NotBefore = m.NotBefore(due, written, now)
	return e, nil
}

// written implements cdc.Change.Written.
func (m *mapper) written(ctx context.Context, e *event.Event, row [][]byte, committed time.Time) (time.Time, error) {
	if e.NotBefore.IsZero() {
		return time.Time{}, nil
	}
	updated, err := m.updateTimes.parse(ctx, m.updatedAt.raw(row))
	if err != nil {
		return time.Time{}, fmt.Errorf("read updated_at of row %q: %w", e.Row, err)
	}
	return schedule.Latest(mapping.CreatedAt(updated), committed), nil
}
