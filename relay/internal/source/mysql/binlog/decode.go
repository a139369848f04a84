package binlog

import (
	"bytes"
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	"github.com/go-mysql-org/go-mysql/replication"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// column is a mapped column as it was defined when the row was written.
type column struct {
	name    string
	index   int
	kind    byte
	width   int // of BINARY(n), whose trailing zeros are not logged
	uuid    bool
	extra   bool     // see mapping.Mapping.IsExtra
	labels  []string // of an ENUM
	charset *charset
	buffer  []byte
}

// decoder turns row events into the events that polling would return.
type decoder struct {
	log        *log
	definition []byte
	mapping    *mapping.Log
	columns    []*column // of mapping.Read
	createdAt  *column
	updatedAt  *column
	sentAt     *column
	due        *column // next_retry_at
	rowEnd     int     // the index of a system-versioned table's ROW END column, or -1
	values     [][]byte
	charsets   map[uint64]*charset // by collation id
	instants   map[time.Time]int64
	skew       time.Duration // the server's clock minus ours
}

func (l *log) newDecoder(ctx context.Context) (*decoder, error) {
	var now float64
	if err := l.table.DB.QueryRowContext(ctx, "SELECT @@timestamp").Scan(&now); err != nil {
		return nil, fmt.Errorf("read the server's clock: %w", err)
	}
	return &decoder{log: l, charsets: map[uint64]*charset{}, instants: map[time.Time]int64{}, skew: time.Until(time.UnixMicro(int64(now * 1e6)))}, nil
}

// define maps columns by the names in the log, so that rows from before an ALTER TABLE decode correctly.
func (d *decoder) define(ctx context.Context, gtid string, t *replication.TableMapEvent) (err error) {
	names := t.ColumnNameString()
	if len(names) == 0 {
		return undecodable(gtid, "the rows have no column names: binlog_row_metadata was not FULL")
	}
	m, err := mapping.ResolveLog(d.log.config, mapping.CatalogOf(d.log.table.Quoted, names))
	if err != nil {
		return diagnosis.Usage.New("table "+d.log.table.Quoted+" as logged at "+gtid, diagnosis.As(err).Reason).
			Say(`in outbox.columns, map a renamed column as "new|old" and an added or dropped one as "name?"`)
	}
	m.IgnoresCase = d.log.table.Mapping.IgnoresCase
	d.mapping, d.columns, d.values = m, make([]*column, len(m.Read)), make([][]byte, len(m.Read))
	if d.rowEnd, err = d.findRowEnd(ctx, t); err != nil {
		return err
	}
	collations, enumCollations, labels := collationsOf(t), t.EnumSetCollationMap(), t.EnumStrValueMap()
	timeColumn := func(name string) (c *column, err error) {
		if i := slices.Index(names, name); i >= 0 {
			c = &column{name: name, index: i, kind: t.ColumnType[i]}
			c.charset, err = d.charset(ctx, cmp.Or(collations[i], binaryCollation))
		}
		return c, err
	}
	if d.createdAt, err = timeColumn(m.Columns.CreatedAt); err != nil {
		return err
	}
	if d.updatedAt, err = timeColumn(m.UpdatedAt); err != nil {
		return err
	}
	if d.due, err = timeColumn(m.Columns.NextRetryAt); err != nil {
		return err
	}
	if d.sentAt, err = timeColumn(m.SentTime()); err != nil {
		return err
	}
	for f, name := range m.Read {
		i := slices.Index(names, name)
		c := &column{name: name, index: i, kind: t.ColumnType[i], labels: labels[i], extra: m.IsExtra(name), buffer: make([]byte, 0, 4096)}
		if t.IsSetColumn(i) || c.kind == gomysql.MYSQL_TYPE_BIT {
			return undecodable(gtid, fmt.Sprintf("column %q has an unsupported type", c.name))
		}
		if c.kind == gomysql.MYSQL_TYPE_STRING && collations[i] == binaryCollation {
			c.width = int(t.ColumnMeta[i] & 0xff)
			c.uuid = c.width == 16 && (m.Identifies(f) || d.log.table.Types[c.name] == "uuid")
		}
		if c.charset, err = d.charset(ctx, cmp.Or(collations[i], enumCollations[i], binaryCollation)); err != nil {
			return err
		}
		d.columns[f] = c
	}
	return nil
}

// collationsOf corrects the library, which does not know that the server logs a collation for a VECTOR column too.
func collationsOf(t *replication.TableMapEvent) map[int]uint64 {
	asBlobs := *t
	asBlobs.ColumnType = bytes.ReplaceAll(t.ColumnType, []byte{gomysql.MYSQL_TYPE_VECTOR}, []byte{gomysql.MYSQL_TYPE_BLOB})
	return asBlobs.CollationMap()
}

func (d *decoder) decode(ctx context.Context, gtid string, i insert) ([]event.Event, error) {
	if !bytes.Equal(d.definition, i.definition) {
		if err := d.define(ctx, gtid, i.rows.Table); err != nil {
			return nil, err
		}
		d.definition = bytes.Clone(i.definition)
	}
	images := rowImages(i.rows)
	if i.rows.DecodeData(0, images) != nil { // the library's error quotes the rows
		return nil, undecodable(gtid, "cannot decode the rows inserted into "+d.log.table.Quoted)
	}
	now := time.Now().Add(d.skew)
	events := make([]event.Event, len(i.rows.Rows))
	for n, row := range i.rows.Rows {
		for _, skipped := range i.rows.SkippedColumns[n] {
			name, c := i.rows.Table.ColumnNameString()[skipped], &d.mapping.Columns
			if name == c.CreatedAt || name != c.Status && name != c.LastError && slices.Contains(d.mapping.Read, name) {
				return nil, undecodable(gtid, fmt.Sprintf("column %q was not logged: the writer's session must use binlog_row_image = FULL", name))
			}
		}
		e, err := d.event(ctx, gtid, row, images)
		if err != nil {
			return nil, err
		}
		if !e.CreatedAt.IsZero() {
			e.Age = max(0, now.Sub(e.CreatedAt))
		}
		e.Delay = mapping.Delay(&e, e.NotBefore)
		e.NotBefore = d.mapping.NotBefore(e.NotBefore, i.at.Add(time.Second), now) // The log has whole seconds.
		events[n] = e
	}
	return events, nil
}

// event gives a row that must not be published StateSent.
func (d *decoder) event(ctx context.Context, gtid string, row []any, images []byte) (e event.Event, err error) {
	m := d.mapping
	if d.rowEnd >= 0 && isHistory(row[d.rowEnd]) {
		return event.Event{State: event.StateSent}, nil
	}
	for i, c := range d.columns {
		switch {
		case row[c.index] != nil:
			if d.values[i], err = c.text(ctx, c.buffer, gtid, row[c.index], images); err != nil {
				return e, err
			}
		case c.name == m.Columns.Status && len(m.Pending) > 0 && !m.Pending[0].Null: // a minimal row image omits defaults
			d.values[i] = []byte(m.Pending[0].Text)
		default:
			d.values[i] = nil
		}
	}
	if !m.Event(&e, d.values) {
		e.State = event.StateSent
		return e, nil
	}
	if c := d.createdAt; c != nil {
		e.CreatedAt, err = d.instant(ctx, c, row[c.index])
		e.CreatedAt = mapping.CreatedAt(e.CreatedAt)
	}
	if c := d.due; c != nil && err == nil {
		e.NotBefore, err = d.instant(ctx, c, row[c.index])
		if wall, ok := row[c.index].(time.Time); ok && e.NotBefore.IsZero() && wall.Year() >= 2038 { // beyond the server's epoch times
			e.NotBefore = wall
		}
	}
	return e, err
}

// text renders a value as SELECT would, using the empty buffer b.
func (c *column) text(ctx context.Context, b []byte, gtid string, value any, images []byte) ([]byte, error) {
	if c.kind == gomysql.MYSQL_TYPE_JSON {
		document, _ := value.(string)
		return appendJSON(b, cmp.Or(document, "null"), images), nil // the server reads an empty document as null
	}
	switch v := value.(type) {
	case string:
		b = append(b, v...)
	case []byte:
		b = append(b, v...)
	case int64:
		switch {
		case c.labels == nil:
			return strconv.AppendInt(b, v, 10), nil
		case v > int64(len(c.labels)):
			return nil, undecodable(gtid, fmt.Sprintf("column %q has no ENUM label %d", c.name, v))
		case v > 0: // 0 is the empty string that a non-strict writer stores
			b = append(b, c.labels[v-1]...)
		}
	case int8, int16, int32, uint8, uint16, uint32, uint64:
		return fmt.Append(b, v), nil
	default:
		if text, ok := c.extraText(b, value); ok {
			return text, nil
		}
		return nil, undecodable(gtid, fmt.Sprintf("column %q has an unsupported type", c.name))
	}
	for len(b) < c.width {
		b = append(b, 0)
	}
	if c.uuid {
		return formatUUID(b), nil
	}
	return c.charset.toUTF8(ctx, b)
}

// extraText renders the types that only an extra column may have, since their text is not what SELECT returns.
func (c *column) extraText(b []byte, value any) ([]byte, bool) {
	switch v := value.(type) {
	case int, float32, float64:
		return fmt.Append(b, v), c.extra
	case time.Time:
		if c.kind == gomysql.MYSQL_TYPE_TIMESTAMP2 || c.kind == gomysql.MYSQL_TYPE_TIMESTAMP {
			return strconv.AppendInt(b, v.UnixMicro(), 10), c.extra
		}
		return v.AppendFormat(b, "2006-01-02 15:04:05.999999"), c.extra
	}
	return nil, false
}

func formatUUID(b []byte) []byte {
	out := hex.AppendEncode(make([]byte, 0, 36), b[:4])
	for _, part := range [...][]byte{b[4:6], b[6:8], b[8:10], b[10:]} {
		out = hex.AppendEncode(append(out, '-'), part)
	}
	return out
}
