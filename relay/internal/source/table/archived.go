package table

import (
	"bytes"
	"context"
	"encoding/hex"
	"fmt"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// archiveReader does in Go what selectList does in SQL, for rows that the table no longer has.
type archiveReader struct {
	*Store
	hours map[time.Time]time.Time // when each hour of the wall clock began
}

func (r *archiveReader) read(ctx context.Context, row sqlstore.ArchivedRow) (e event.EventRow, err error) {
	c := &r.m.Columns
	inputs := make([][]byte, len(r.m.Inputs))
	for i, column := range r.m.Inputs {
		inputs[i] = r.input(row, column)
	}
	r.m.Fill(&e.Event, inputs)
	text := func(column string) string { value, _ := row(column); return string(value) }
	e.LastError, e.RetryCount = text(c.LastError), int(integer([]byte(text(c.RetryCount))))
	if offset := text(c.KafkaOffset); offset != "" {
		e.Receipt = &event.Receipt{Topic: text(c.KafkaTopic), Partition: int32(integer([]byte(text(c.KafkaPartition)))), Offset: integer([]byte(offset))}
	}
	for _, t := range []struct {
		column string
		to     *time.Time
	}{{c.CreatedAt, &e.CreatedAt}, {c.UpdatedAt, &e.UpdatedAt}, {c.SentAt, &e.SentAt}, {c.NextRetryAt, &e.NextRetryAt}} {
		if *t.to, err = r.time(ctx, t.column, text(t.column)); err != nil {
			return e, err
		}
	}
	return e, nil
}

// input corresponds to Store.input.
func (r *archiveReader) input(row sqlstore.ArchivedRow, column string) []byte {
	value, isBlob := row(column)
	declared := r.column(column)
	switch {
	case value == nil:
	case r.Engine == outbox.MySQL && declared.Type == "timestamp" && r.m.IsExtra(column):
		at, _ := mapping.ParseTime(string(value))
		return strconv.AppendInt(nil, max(at.UnixMicro(), 0), 10)
	case r.Engine == outbox.MySQL && declared.FullType == "bit(1)":
		return strconv.AppendInt(nil, int64(value[0]), 10)
	case r.Engine == outbox.Postgres && r.kind(column) == db.KindBinary && declared.FullType != "bytea": // A domain is archived as text.
		decoded, _ := hex.AppendDecode([]byte{}, bytes.TrimPrefix(value, []byte(`\x`)))
		return decoded
	case column == r.m.Columns.Payload, !r.m.Identifies(column), len(value) != len(uuid.UUID{}):
	case declared.FullType == "binary(16)" && r.Engine == outbox.MySQL, isBlob && column == r.m.Columns.EventID:
		return []byte(uuid.UUID(value).String())
	}
	return value
}

// time corresponds to db.Dialect.EventMicros. Only the session may know the zone of a time without one.
func (r *archiveReader) time(ctx context.Context, column, text string) (time.Time, error) {
	kind := r.kind(column)
	if text == "" || kind == db.KindInteger && !r.sql.Traits().Untyped {
		return mapping.CreatedAt(mapping.EpochTime(text)), nil
	} else if kind == db.KindLocalTime && len(text) == len(time.DateOnly) {
		text += " 00:00:00"
	}
	at, local := mapping.ParseTime(text)
	switch {
	case at.IsZero() && kind == db.KindText, at.Nanosecond()%1000 != 0: // The databases differ in what they accept, and in rounding.
		return r.ask(ctx, text)
	case at.IsZero(), !local, kind == db.KindInstant: // An archive has those in UTC.
		return mapping.CreatedAt(at), nil
	}
	hour := at.Truncate(time.Hour)
	start, known := r.hours[hour]
	if !known {
		var err error
		if start, err = r.ask(ctx, hour.Format(time.DateTime)); err != nil {
			return at, err
		}
		r.hours[hour] = start
	}
	return mapping.CreatedAt(start.Add(at.Sub(hour))), nil
}

func (r *archiveReader) ask(ctx context.Context, text string) (time.Time, error) {
	value := db.Ref{Kind: db.KindText, Expr: r.sql.AsText(r.sql.Literal(text))}
	micros, _, err := r.scalar(ctx, "SELECT "+r.sql.AsText(r.sql.EventMicros(value)))
	if err != nil {
		return time.Time{}, fmt.Errorf("convert an archived time: %w", err)
	}
	return mapping.CreatedAt(time.UnixMicro(integer([]byte(micros)))), nil
}
