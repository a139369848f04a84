package infer

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// The conditions in this file are also printed in advice, so they contain literals and no parameters.

const (
	anyRow = "1 = 1"
	noRow  = "1 = 0"
)

var wholeNumber = regexp.MustCompile(`^-?\d+$`)

func (t *table) ident(c *column) string { return t.dialect.QuoteIdent(c.name) }

// literal spells a value of c.
func (t *table) literal(c *column, value string) string {
	if wholeNumber.MatchString(value) && c.kind&(integer|boolean) != 0 {
		return value
	}
	quoted := "'" + strings.ReplaceAll(value, "'", "''") + "'"
	switch {
	case t.dialect == outbox.SQLite || !strings.Contains(value, `\`):
		return quoted
	case t.dialect == outbox.Postgres:
		quoted = "E" + quoted
	}
	return strings.ReplaceAll(quoted, `\`, `\\`)
}

// operand is the column as it is compared with a literal. SQLite converts nothing for a column without a type.
func (t *table) operand(c *column) string {
	if c.sqlType == "" {
		return "CAST(" + t.ident(c) + " AS text)"
	}
	return t.ident(c)
}

// oneOf is the condition that c holds one of the values, which are spelled as statusText returns them.
func (t *table) oneOf(c *column, values ...string) string {
	var literals, terms []string
	for _, v := range values {
		if v != mapping.Null {
			literals = append(literals, t.literal(c, v))
		}
	}
	if literals != nil {
		terms = append(terms, t.operand(c)+" IN ("+strings.Join(literals, ", ")+")")
	}
	if slices.Contains(values, mapping.Null) {
		terms = append(terms, t.ident(c)+" IS NULL")
	}
	if len(terms) > 1 {
		return "(" + strings.Join(terms, " OR ") + ")"
	}
	return cmp.Or(cmp.Or(terms...), noRow)
}

func and(conditions ...string) string {
	return cmp.Or(strings.Join(filter(conditions, func(c string) bool { return c != anyRow }), " AND "), anyRow)
}

// selected is the condition of outbox.where.
func (in *inference) selected(where []mapping.Condition) string {
	var conditions []string
	for _, w := range where {
		c := in.column(w.Column)
		conditions = append(conditions, in.oneOf(c, in.stored(c, w.Values)...))
	}
	return and(conditions...)
}

// timeLiteral spells a time as c stores it.
func (t *table) timeLiteral(c *column, at time.Time) string {
	stored := cmp.Or(filter(c.values, func(v string) bool { return !zeroTime.MatchString(v) })...)
	switch digits, _, _ := strings.Cut(stored, "."); {
	case wholeNumber.MatchString(digits) || c.kind == integer:
		return t.literal(c, strconv.FormatInt(at.Unix(), 10)+strings.Repeat("0", max(0, len(digits)-10)))
	case strings.Contains(stored, "T"):
		return "'" + at.Format("2006-01-02T15:04:05") + "'"
	}
	return "'" + at.Format(time.DateTime) + "'"
}

// parseTime reads a time to the second, ignoring its zone. An epoch in any unit starts with its ten digits of seconds.
func parseTime(value string) time.Time {
	if seconds, err := strconv.ParseInt(value[:min(len(value), 10)], 10, 64); err == nil {
		return time.Unix(seconds, 0).UTC()
	}
	value = strings.Replace(value[:min(len(value), len(time.DateTime))], "T", " ", 1)
	t, _ := time.Parse(time.DateTime[:max(len(value), len(time.DateOnly))], value)
	return t
}

// countRows returns the number of rows that meet a condition.
func (t *table) countRows(ctx context.Context, condition string) int64 {
	return number(cmp.Or(t.list(ctx, "SELECT COUNT(*) FROM "+t.quoted()+" WHERE "+condition)...))
}

// period describes a set of rows by one of their times.
type period struct {
	rows        int64
	first, last time.Time
}

func (p period) String() string {
	if first, last := p.first.Format(time.DateOnly), p.last.Format(time.DateOnly); first != last {
		return "from " + first + " to " + last
	}
	return "from " + p.first.Format(time.DateOnly)
}

// period measures the rows that meet a condition and have a time in c.
func (t *table) period(ctx context.Context, c *column, condition string) (p period) {
	text := t.asText(c)
	for _, row := range t.query(ctx, "SELECT COUNT(*), MIN("+text+"), MAX("+text+") FROM "+t.quoted()+" WHERE "+and(condition, t.isSet(c)+" = 1")) {
		p = period{number(row[0]), parseTime(row[1]), parseTime(row[2])}
	}
	return p
}

// future returns the earliest time in c that is certainly still to come. A time without a zone may be a day ahead.
func (t *table) future(c *column) time.Time {
	if strings.HasSuffix(c.sqlType, "with time zone") {
		return t.now.Add(5 * time.Minute)
	}
	return t.now.Add(24 * time.Hour)
}
