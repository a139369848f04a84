package postgres

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// layout is the table as the relay uses it: columns found, types known, expressions ready for SQL.
type layout struct {
	*table.Layout // nil for a mapped table
	is            state.Conditions
	tagged        bool // events have a tag
	catalog       *catalog
	table         string // quoted
	cols          event.Columns
	claim         event.ClaimMode
	lanes         int32  // claim: lanes: how many there are
	prefix        string // of event ids
	own           bool
	delete        bool   // sent rows are deleted
	zone          string // of naive time columns
	timeout       string // the claim timeout as an SQL interval

	gapless     bool // ids do not come from a sequence in order
	statusIndex bool // an index starts with the status
	lastError   int  // most characters of last_error
	binary      binaryFields
	warnings    []string

	mapped *backend.Unsent // only for a mapped table
}

// maxLastError bounds what is kept in an unlimited last_error column.
const maxLastError = 4000

func (l *layout) thing() string { return "table " + l.table }

func (l *layout) usage(reason string, fix diagnosis.Text) error {
	return diagnosis.Usage.New(l.thing(), reason).Then(fix)
}

func (l *layout) notice(format string, args ...any) {
	l.Diagnoses.Note(fmt.Sprintf(format, args...))
}

// setColumns completes the layout of a plain table.
func (l *layout) setColumns(t *table.Layout) {
	o := t.Options
	l.Layout, l.cols, l.claim, l.lanes, l.own, l.prefix = t, t.Columns, o.Claim, o.Lanes, o.Table.Own, o.Table.EventIDPrefix
	l.timeout = fmt.Sprintf("%d milliseconds", o.ClaimTimeout.Milliseconds())
	l.findBinaryFields()
	l.tagged, l.is = l.tag() != "", l.conditions()
	lastError, _ := l.catalog.column(l.cols.LastError)
	l.lastError = min(cmp.Or(lastError.maxChars(), maxLastError), maxLastError)
	if c, _ := l.catalog.column(l.cols.Payload); c.kind == "jsonb" {
		l.notice("column %q is jsonb: the server normalizes payloads, and the normalized text is published instead of the original bytes", c.name)
	}
}

// col is the quoted column of the alias t, NULL of the type when the table has none.
func (l *layout) col(name, typ string) string {
	if name == "" {
		return "NULL::" + typ
	}
	return "t." + quote(name)
}

// mappedColumns stands in for t.*, which needs the SELECT privilege on every column.
func (l *layout) mappedColumns() string {
	var list []string
	for _, f := range mapping.Logical(&l.cols) {
		if c := l.col(*f.Column, ""); *f.Column != "" && !slices.Contains(list, c) {
			list = append(list, c)
		}
	}
	return strings.Join(list, ", ")
}

func (l *layout) text(name string) string {
	if name == "" {
		return "NULL::text"
	}
	return "t." + quote(name) + "::text"
}

// payload is the column's own bytes or text; nothing parses or re-renders it on the way.
func (l *layout) payload() string {
	if c, _ := l.catalog.column(l.cols.Payload); c.kind == "bytea" {
		return l.col(l.cols.Payload, "bytea")
	}
	return l.text(l.cols.Payload)
}

// key is the ordering key.
func (l *layout) key() string {
	if l.binary.key {
		return sqlstore.KeyExpr(&l.cols, l.bytes) + "::text"
	}
	return sqlstore.KeyExpr(&l.cols, l.text)
}

func (l *layout) naive(name string) bool {
	c, _ := l.catalog.column(name)
	return c.kind == "timestamp"
}

// instant is a time column as timestamptz.
func (l *layout) instant(name string) string {
	if name == "" {
		return "NULL::timestamptz"
	}
	if l.naive(name) {
		return "(t." + quote(name) + l.atZone() + ")"
	}
	return "t." + quote(name)
}

// local turns a timestamptz expression into what the column holds.
func (l *layout) local(name, expr string) string {
	if l.naive(name) {
		return "(" + expr + l.atZone() + ")"
	}
	return expr
}

// atZone shortens the usual default, because PostgreSQL looks a full name up again for every row.
func (l *layout) atZone() string {
	if l.zone == "Etc/UTC" {
		return " AT TIME ZONE 'UTC'"
	}
	return " AT TIME ZONE " + lit(l.zone)
}

// now is the time that decides what is due: stable within a statement, so that an index can be used.
func (l *layout) now(name string) string { return l.local(name, "statement_timestamp()") }

// clock is the time that is written.
func (l *layout) clock(name string) string { return l.local(name, "clock_timestamp()") }

func (l *layout) status() string { return "t." + quote(l.cols.Status) }

// byID marks a condition on rows that are looked up by id. An index of the state would find them too, and all
// other rows of that state first, however many they have become since the statistics were taken. And the statistics
// are not asked: taken while all was SENT they promise one unsent row, for which a nested loop over a mark's whole
// list looks cheap, and it then runs once for each row of a backlog. Of a CASE the planner takes that half of all rows
// pass.
func byID(condition string) string { return "CASE WHEN " + condition + " THEN TRUE ELSE FALSE END" }

// itsTime is the condition that next_retry_at has come, or means nothing: NULL, and the infinity of a dead
// row that a person made NEW by hand.
func (l *layout) itsTime() string {
	if l.cols.NextRetryAt == "" {
		return "TRUE"
	}
	c := l.col(l.cols.NextRetryAt, "timestamptz")
	return fmt.Sprintf("(%s IS NULL OR %s <= %s OR %s = 'infinity')", c, c, l.now(l.cols.NextRetryAt), c)
}

// attempts is retry_count, 0 where there is none.
func (l *layout) attempts() string {
	if l.cols.RetryCount == "" {
		return "0"
	}
	return "coalesce(" + l.col(l.cols.RetryCount, "int4") + ", 0)"
}

// size estimates what a row counts against byte limits without reading values that are stored apart.
func (l *layout) size(exact bool) string {
	c, _ := l.catalog.column(l.cols.Payload)
	payload := "pg_column_size(" + l.col(l.cols.Payload, "bytea") + ")"
	switch {
	case exact || c.kind == "bytea" || c.kind == "text" || c.kind == "varchar":
		payload = "octet_length(" + l.payload() + ")" // of bytea and text the length is known without reading
	}
	headers := "0"
	if l.cols.Headers != "" {
		headers = "coalesce(pg_column_size(" + l.col(l.cols.Headers, "json") + "), 0)"
		if exact {
			headers = "coalesce(octet_length(" + l.text(l.cols.Headers) + "), 0)"
		}
	}
	names := "0"
	if exact {
		names = fmt.Sprintf("octet_length(concat(%s, %s, %s, %s, %s, %s))", l.eventID(), l.text(l.cols.AggregateType),
			l.text(l.cols.AggregateID), l.text(l.cols.EventType), l.text(l.cols.Topic), l.key())
	}
	return fmt.Sprintf("least(256::int8 + coalesce(%s, 0) + %s + %s, 2000000000)::int4", payload, headers, names)
}
