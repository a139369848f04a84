package mysqldialect

import (
	"fmt"
	"strings"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// Micros reads a time in the session's zone as microseconds since 1970. It is NULL outside the range of
// UNIX_TIMESTAMP.
func Micros(value string) string {
	return fmt.Sprintf("CAST(NULLIF(UNIX_TIMESTAMP(%s), 0) * 1000000 AS SIGNED)", value)
}

// mysqlTextMicros is Micros for text, which may also be an epoch number or have a zone. The servers would ignore
// the zone. Its patterns are in hexadecimal, because the driver takes a question mark for a parameter.
func mysqlTextMicros(text string) string {
	text = "CONVERT(" + text + " USING utf8mb4)"
	pattern := func(p string) string { return fmt.Sprintf("CONVERT(X'%x' USING utf8mb4)", p) }
	wall := fmt.Sprintf("REGEXP_SUBSTR(%s, %s)", text, pattern(`^.{19}([.][0-9]{1,6})?`))
	zone := fmt.Sprintf("RPAD(REPLACE(REGEXP_SUBSTR(%s, %s), ':', ''), 5, '0')", text, pattern(mapping.ZonePattern+"$"))
	offset := fmt.Sprintf("IF(LEFT(%[1]s, 1) = '-', -60000000, 60000000) * (60 * CAST(MID(%[1]s, 2, 2) AS SIGNED) + CAST(RIGHT(%[1]s, 2) AS SIGNED))", zone)
	return fmt.Sprintf("CASE WHEN %[1]s REGEXP %[2]s THEN %[3]s WHEN %[1]s REGEXP %[4]s THEN TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %[5]s) - %[6]s ELSE %[7]s END",
		text, pattern(mapping.EpochPattern), db.EpochMicros("CAST("+text+" AS SIGNED)", "DIV"),
		pattern(mapping.WallPattern+mapping.ZonePattern+"$"), wall, offset, Micros(text))
}

func (mysql) Now() string { return "TIMESTAMPDIFF(MICROSECOND, '1970-01-01', UTC_TIMESTAMP(6))" }

func (m mysql) BoundNow() string { return m.Now() }

func (m mysql) Micros(c db.Ref) string {
	if c.Absent() || c.Kind == db.KindInteger {
		return m.EventMicros(c)
	}
	return fmt.Sprintf("COALESCE(%s, TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %s))", m.EventMicros(c), c.Expr) // UNIX_TIMESTAMP has a limited range
}

func (mysql) EventMicros(c db.Ref) string {
	switch {
	case c.Absent():
		return "NULL"
	case c.Kind == db.KindInteger:
		return "CAST(" + db.EpochMicros(c.Expr, "DIV") + " AS SIGNED)"
	case c.Kind == db.KindText:
		return mysqlTextMicros(c.Expr)
	}
	return Micros(c.Expr)
}

func (mysql) Time(_ db.Ref, format *db.TimeFormat, micros string) string {
	local := "FROM_UNIXTIME((" + micros + ") * 0.000001)"
	switch {
	case format == nil:
		return local
	case format.Digits > 0:
		return format.Epoch(micros, "DIV")
	case format.ISO:
		return "CONCAT(LEFT(DATE_FORMAT('1970-01-01' + INTERVAL (" + micros + ") MICROSECOND, '%Y-%m-%dT%T.%f'), 23), 'Z')"
	}
	return "LEFT(" + local + ", 19)"
}

func (mysql) RFC3339(column string) string {
	return "DATE_FORMAT(" + column + ", '%Y-%m-%dT%H:%i:%s.%fZ')"
}
func (mysql) DaysAgo(days int) string { return fmt.Sprintf("UTC_TIMESTAMP() - INTERVAL %d DAY", days) }

// utcText prints a value of the column's type as a session in UTC would.
func (mysql) utcText(c db.Ref, value string) string {
	return fmt.Sprintf("CAST(CAST(TIMESTAMP '1970-01-01 00:00:00' + INTERVAL UNIX_TIMESTAMP(%s) SECOND AS %s) AS CHAR)",
		value, strings.Replace(c.FullType, "timestamp", "DATETIME", 1))
}
