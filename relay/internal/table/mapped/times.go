package mapped

import (
	"context"
	"fmt"
	"strings"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/table/mapping"
	"github.com/postrider/postrider/relay/internal/table/sqlstore"
)

// In SQL, every time is converted to and from microseconds since 1970.

// timeFormat is how a column without a time type stores a time.
type timeFormat struct {
	digits int  // of an epoch number: 10 for seconds, 13, 16 or 19 for finer units; 0 for text
	iso    bool // 2026-01-05T10:00:00.000Z rather than 2026-01-05 10:00:00.000
}

// now is the database's clock.
func (d *dialect) now() string {
	return d.pick("(SELECT (date_part('epoch', statement_timestamp()) * 1000000)::int8)",
		"TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))", sqliteMicros("'now'"))
}

func sqliteMicros(expr string) string {
	return "(CAST(round(unixepoch(" + expr + ", 'subsec') * 1000) AS INTEGER) * 1000)"
}

// micros reads a time column. It is NULL for "" and for a value that is not a time.
func (d *dialect) micros(column string) string {
	c, k := d.col(column), d.kind(column)
	switch {
	case column == "":
		return d.pick("NULL::int8", "NULL", "NULL")
	case d.Engine == outbox.SQLite:
		return fmt.Sprintf("iif(CAST(%s AS INTEGER) > 100000000, %s, %s)", c, d.epochMicros("CAST("+c+" AS INTEGER)"), sqliteMicros(c))
	case k == kindInteger:
		return d.epochMicros(c + d.pick("::int8", "", ""))
	case d.Engine == outbox.MySQL: // UNIX_TIMESTAMP has a limited range
		return fmt.Sprintf("COALESCE(%s, TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %s))", d.eventMicros(column), c)
	case k == kindText: // PostgreSQL cannot try a cast, so the day is added to a date that always exists
		day := fmt.Sprintf("overlay(%[1]s PLACING '01' FROM 9)::%%s + (substr(%[1]s, 9, 2)::int - 1) * interval '24 hours'", strings.ReplaceAll(c, "%", "%%"))
		return fmt.Sprintf("CASE WHEN %[1]s ~ '%[2]s' THEN %[3]s WHEN %[1]s ~ '%[4]s$' THEN %[5]s WHEN %[1]s ~ '%[4]s%[6]s$' THEN %[7]s END",
			c, mapping.EpochPattern, d.epochMicros("least("+c+"::numeric, 9e18)::int8"),
			mapping.WallPattern, postgresMicros("("+fmt.Sprintf(day, "timestamp")+") AT TIME ZONE "+d.literal(d.Zone)),
			mapping.ZonePattern, postgresMicros(fmt.Sprintf(day, "timestamptz")))
	case k == kindLocalTime:
		c = "(" + c + "::timestamp AT TIME ZONE " + d.literal(d.Zone) + ")"
	}
	return postgresMicros(c)
}

func postgresMicros(instant string) string {
	return fmt.Sprintf("(float8smaller(float8larger(date_part('epoch', %s), -6e10), 25e10) * 1000000)::int8", instant) // it may be infinite
}

// eventMicros is micros for the time in a record, which must be the one that the log readers find.
func (d *dialect) eventMicros(column string) string {
	switch k := d.kind(column); {
	case column == "" || d.Engine != outbox.MySQL || k == kindInteger:
		return d.micros(column)
	case k == kindText:
		return sqlstore.MySQLTextMicros(d.col(column))
	}
	return sqlstore.MySQLMicros(d.col(column))
}

func (d *dialect) epochMicros(n string) string {
	return "CAST(" + sqlstore.EpochMicros(n, d.pick("/", "DIV", "/")) + " AS " + d.pick("int8", "SIGNED", "INTEGER") + ")"
}

// timeValue converts an expression in microseconds to what the column stores.
func (d *dialect) timeValue(column, micros string) string {
	format, untyped := d.formats[column]
	micros = "(" + micros + ")"
	if format.digits > 0 {
		divide := d.pick(" / ", " DIV ", " / ")
		return micros + map[int]string{10: divide + "1000000", 13: divide + "1000", 19: " * 1000"}[format.digits]
	}
	instant := d.pick("to_timestamp("+micros+"::float8 / 1000000)", "FROM_UNIXTIME("+micros+" * 0.000001)", micros+" / 1e6, 'unixepoch'")
	switch {
	case format.iso:
		return d.pick("to_char("+instant+` AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`,
			"CONCAT(LEFT(DATE_FORMAT('1970-01-01' + INTERVAL "+micros+" MICROSECOND, '%Y-%m-%dT%T.%f'), 23), 'Z')",
			"strftime('%Y-%m-%dT%H:%M:%fZ', "+instant+")")
	case untyped:
		return d.pick("to_char("+instant+" AT TIME ZONE "+d.literal(d.Zone)+", 'YYYY-MM-DD HH24:MI:SS')", "LEFT("+instant+", 19)", "strftime('%Y-%m-%d %H:%M:%f', "+instant+")")
	case d.Engine == outbox.Postgres && d.kind(column) == kindLocalTime:
		return "(" + instant + " AT TIME ZONE " + d.literal(d.Zone) + ")"
	}
	return instant
}

// clock is the current time as the column stores it.
func (d *dialect) clock(column string) string { return d.timeValue(column, d.now()) }

// isZeroTime is the condition for what some writers store instead of NULL: 0, "", or a time up to 1970 in any zone.
func (d *dialect) isZeroTime(column string) string {
	switch c, k := d.col(column), d.kind(column); {
	case k == kindInteger:
		return "(" + c + " <= 0)"
	case k == kindText, d.Engine == outbox.SQLite:
		return "(" + sqlstore.UnsetTime(c) + " AND " + c + " IS NOT NULL)"
	default:
		return "(" + c + " < '1970-01-03')"
	}
}

// unsentTime is the value of sent_at that makes a row unsent again.
func (s *Store) unsentTime() string {
	switch column := s.m.Columns.SentAt; {
	case s.column(column).Nullable:
		return "NULL"
	case s.kind(column) == kindInteger:
		return "0"
	}
	return "'1970-01-02 00:00:00'" // valid for a MySQL TIMESTAMP in any zone
}

// learnFormat imitates a value of the column, or else of created_at. In an empty table it goes by the type.
func (s *Store) learnFormat(ctx context.Context, column string) error {
	var format timeFormat
	switch k := s.kind(column); {
	case k == kindInteger && (s.column(column).Type == "int8" || s.column(column).Type == "bigint"):
		format.digits = 13
	case k == kindInteger:
		format.digits = 10
	case k != kindText && s.Engine != outbox.SQLite:
		return nil
	}
	for _, source := range []string{column, s.m.Columns.CreatedAt} {
		if s.column(source).Type != s.column(column).Type {
			continue
		}
		sample, found, err := s.scalar(ctx, fmt.Sprintf("SELECT v FROM (SELECT %s AS v FROM %s t LIMIT %d) x WHERE length(v) > 8 AND substr(v, 1, 1) <> '-' LIMIT 1",
			s.asText(s.col(source)), s.Table, sampleRows))
		if err != nil {
			return err
		}
		if found {
			format = timeFormat{iso: strings.IndexByte(sample, 'T') == len("2026-01-05")}
			if whole, _, _ := strings.Cut(sample, "."); isInteger(whole) {
				format.digits = min(max(len(whole)/3*3+1, 10), 19)
			}
			break
		}
	}
	s.formats[column] = format
	return nil
}
