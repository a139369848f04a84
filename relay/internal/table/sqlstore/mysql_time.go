package sqlstore

import (
	"fmt"

	"github.com/postrider/postrider/relay/internal/table/mapping"
)

// EpochMicros converts an epoch number to microseconds, telling its unit by its size. divide is the integer division.
func EpochMicros(n, divide string) string {
	return fmt.Sprintf("CASE WHEN %[1]s <= 0 THEN NULL WHEN %[1]s < 1e11 THEN %[1]s * 1000000 WHEN %[1]s < 1e14 THEN %[1]s * 1000 "+
		"WHEN %[1]s < 1e17 THEN %[1]s ELSE %[1]s %[2]s 1000 END", n, divide)
}

// MySQLMicros reads a time in the session's zone as microseconds since 1970. It is NULL outside the range of
// UNIX_TIMESTAMP.
func MySQLMicros(value string) string {
	return fmt.Sprintf("CAST(NULLIF(UNIX_TIMESTAMP(%s), 0) * 1000000 AS SIGNED)", value)
}

// MySQLTextMicros is MySQLMicros for text, which may also be an epoch number or have a zone. The servers would ignore
// the zone. Its patterns are in hexadecimal, because the driver takes a question mark for a parameter.
func MySQLTextMicros(text string) string {
	text = "CONVERT(" + text + " USING utf8mb4)"
	pattern := func(p string) string { return fmt.Sprintf("CONVERT(X'%x' USING utf8mb4)", p) }
	wall := fmt.Sprintf("REGEXP_SUBSTR(%s, %s)", text, pattern(`^.{19}([.][0-9]{1,6})?`))
	zone := fmt.Sprintf("RPAD(REPLACE(REGEXP_SUBSTR(%s, %s), ':', ''), 5, '0')", text, pattern(mapping.ZonePattern+"$"))
	offset := fmt.Sprintf("IF(LEFT(%[1]s, 1) = '-', -60000000, 60000000) * (60 * CAST(MID(%[1]s, 2, 2) AS SIGNED) + CAST(RIGHT(%[1]s, 2) AS SIGNED))", zone)
	return fmt.Sprintf("CASE WHEN %[1]s REGEXP %[2]s THEN %[3]s WHEN %[1]s REGEXP %[4]s THEN TIMESTAMPDIFF(MICROSECOND, '1970-01-01', %[5]s) - %[6]s ELSE %[7]s END",
		text, pattern(mapping.EpochPattern), EpochMicros("CAST("+text+" AS SIGNED)", "DIV"),
		pattern(mapping.WallPattern+mapping.ZonePattern+"$"), wall, offset, MySQLMicros(text))
}
