package binlog

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/mysql/mysqldialect"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// instant reads a time column as the stores do.
func (d *decoder) instant(ctx context.Context, c *column, value any) (time.Time, error) {
	switch v := value.(type) {
	case nil:
		return time.Time{}, nil
	case time.Time:
		if c.kind == gomysql.MYSQL_TYPE_TIMESTAMP2 || c.kind == gomysql.MYSQL_TYPE_TIMESTAMP {
			return v, nil
		}
		return d.inZone(ctx, c, v)
	case []byte:
		return d.parseTime(ctx, c, v)
	case string: // also a DATE, a zero date or one before 1970
		return d.parseTime(ctx, c, []byte(v))
	}
	return mapping.EpochTime(fmt.Sprint(value)), nil
}

// written implements cdc.Change.Written.
func (d *decoder) written(ctx context.Context, e *event.Event, row []any, logged time.Time) (updated time.Time, err error) {
	if e.NotBefore.IsZero() {
		return time.Time{}, nil
	}
	if c := d.updatedAt; c != nil {
		updated, err = d.instant(ctx, c, row[c.index])
	}
	return schedule.Latest(mapping.CreatedAt(updated), logged), err
}

// parseTime leaves unusual spellings to the server.
func (d *decoder) parseTime(ctx context.Context, c *column, stored []byte) (time.Time, error) {
	text, err := c.charset.toUTF8(ctx, stored)
	if err != nil || len(text) == 0 {
		return time.Time{}, err
	}
	t, local := mapping.ParseTime(string(text))
	if day, err := time.Parse(time.DateOnly, string(text)); err == nil {
		t, local = day, true
	}
	switch t = t.Truncate(time.Microsecond); {
	case local:
		return d.inZone(ctx, c, t)
	case !t.IsZero() || c.kind == gomysql.MYSQL_TYPE_DATETIME2 || c.kind == gomysql.MYSQL_TYPE_TIMESTAMP2:
		return t, nil
	}
	micros, err := d.ask(ctx, c, fmt.Sprintf("%.100s", text))
	return time.UnixMicro(micros), err
}

// inZone converts a wall time. Only the server knows the rules of its zone, so it is asked once per quarter of an hour,
// the unit in which offsets change.
func (d *decoder) inZone(ctx context.Context, c *column, wall time.Time) (_ time.Time, err error) {
	probe := wall.Truncate(15 * time.Minute).Add(time.Second) // the epoch itself would read as out of range
	micros, ok := d.instants[probe]
	if !ok {
		if micros, err = d.ask(ctx, c, probe.Format(time.DateTime)); err != nil {
			return time.Time{}, err
		}
		if len(d.instants) >= 1<<16 {
			clear(d.instants)
		}
		d.instants[probe] = micros
	}
	if micros == 0 {
		return time.Time{}, nil
	}
	return time.UnixMicro(micros).Add(wall.Sub(probe)), nil
}

// ask returns microseconds since 1970, or 0 if the server reads no time in the text.
func (d *decoder) ask(ctx context.Context, c *column, text string) (int64, error) {
	var micros sql.NullInt64
	if err := d.log.table.DB.QueryRowContext(ctx, "SELECT "+mysqldialect.Micros("?"), text).Scan(&micros); err != nil {
		return 0, fmt.Errorf("convert column %q to UTC: %w", c.name, err)
	}
	return micros.Int64, nil
}

// sentTime classifies the sent time of a row that was inserted at a time.
func (d *decoder) sentTime(ctx context.Context, row []any, inserted time.Time) (cdc.SentTime, error) {
	c := d.sentAt
	if c == nil || row[c.index] == nil {
		return cdc.SentUnset, nil
	}
	stored, ok := row[c.index].([]byte)
	if t, isTime := row[c.index].(time.Time); isTime {
		stored = t.AppendFormat(nil, time.DateTime)
	} else if !ok {
		stored = fmt.Append(nil, row[c.index])
	}
	text, err := c.charset.toUTF8(ctx, stored)
	return cdc.SentTimeOf(string(text), inserted), err
}
