package pgdialect

import (
	"fmt"

	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

func (p postgres) Now() string { return "(SELECT " + p.BoundNow() + ")" }

func (postgres) BoundNow() string {
	return "(date_part('epoch', statement_timestamp()) * 1000000)::int8"
}

func (p postgres) EventMicros(c db.Ref) string { return p.Micros(c) }

func (p postgres) Micros(c db.Ref) string {
	epoch := func(n string) string { return "CAST(" + db.EpochMicros(n, "/") + " AS int8)" }
	instant := func(t string) string { // it may be infinite
		return "(float8smaller(float8larger(date_part('epoch', " + t + "), -6e10), 25e10) * 1000000)::int8"
	}
	switch {
	case c.Absent():
		return "NULL::int8"
	case c.Kind == db.KindInteger:
		return epoch(c.Expr + "::int8")
	case c.Kind == db.KindText: // a cast cannot be tried, so the day is added to a date that always exists
		day := func(as string) string {
			return fmt.Sprintf("overlay(%[1]s PLACING '01' FROM 9)::%[2]s + (substr(%[1]s, 9, 2)::int - 1) * interval '24 hours'", c.Expr, as)
		}
		return fmt.Sprintf("CASE WHEN %[1]s ~ '%[2]s' THEN %[3]s WHEN %[1]s ~ '%[4]s$' THEN %[5]s WHEN %[1]s ~ '%[4]s%[6]s$' THEN %[7]s END",
			c.Expr, mapping.EpochPattern, epoch("least("+c.Expr+"::numeric, 9e18)::int8"),
			mapping.WallPattern, instant(p.inZone("("+day("timestamp")+")")), mapping.ZonePattern, instant(day("timestamptz")))
	case c.Kind == db.KindLocalTime:
		return instant(p.inZone(c.Expr + "::timestamp"))
	}
	return instant(c.Expr)
}

func (p postgres) inZone(t string) string {
	return "(" + t + " AT TIME ZONE " + p.Literal(p.zone) + ")"
}

func (p postgres) Time(c db.Ref, format *db.TimeFormat, micros string) string {
	instant := "to_timestamp((" + micros + ")::float8 / 1000000)"
	switch {
	case format == nil && c.Kind == db.KindLocalTime:
		return p.inZone(instant)
	case format == nil:
		return instant
	case format.Digits > 0:
		return format.Epoch(micros, "/")
	case format.ISO:
		return "to_char(" + instant + ` AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.MS"Z"')`
	}
	return "to_char(" + p.inZone(instant) + ", 'YYYY-MM-DD HH24:MI:SS')"
}

func (postgres) RFC3339(column string) string {
	return "to_char(" + column + ` AT TIME ZONE 'UTC', 'YYYY-MM-DD"T"HH24:MI:SS.US"Z"')`
}

func (postgres) DaysAgo(days int) string { return fmt.Sprintf("now() - interval '%d days'", days) }

// utcText prints a time as a session in UTC would.
func (postgres) utcText(t string) string {
	return fmt.Sprintf("CASE WHEN isfinite(%[1]s) THEN (%[1]s AT TIME ZONE 'UTC')::text || '+00' ELSE %[1]s::text END", t)
}
