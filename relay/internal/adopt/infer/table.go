package infer

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// Bounds of the data sample.
const (
	sampleRows  = 100 // from each end of the primary key
	sampleChars = 32 << 10
)

// kind is a set of column type families.
type kind uint

const (
	text kind = 1 << iota
	integer
	boolean
	timestamp
	uuid
	document // json, jsonb
	binary
	other

	scalar   = text | integer | uuid | binary
	content  = text | document | binary
	temporal = timestamp | integer | text
)

var typeNames = []struct {
	pattern *regexp.Regexp
	kind    kind
}{
	{regexp.MustCompile(`\[\]$`), other},
	{regexp.MustCompile(`^enum|char|text|clob|^string|^xml|^$`), text},
	{regexp.MustCompile(`^bool|^bit(\(1\))?$`), boolean},
	{regexp.MustCompile(`^(tiny|small|medium|big)?int(eger|\d)?\b|^xid8|^(numeric|decimal)\(\d+(,0)?\)`), integer},
	{regexp.MustCompile(`^timestamp|^date`), timestamp},
	{regexp.MustCompile(`^uuid|^guid|^binary\(16\)`), uuid},
	{regexp.MustCompile(`^json`), document},
	{regexp.MustCompile(`bytea|blob|binary`), binary},
}

func kindOf(sqlType string) kind {
	for _, t := range typeNames {
		if t.pattern.MatchString(strings.ToLower(sqlType)) {
			return t.kind
		}
	}
	return other
}

type column struct {
	name, sqlType, comment string
	kind                   kind
	nullable               bool
	serial                 bool     // numbered by the database
	initial                string   // the default, without quotes or casts
	labels                 []string // the values that an enum or CHECK allows
	forms                  []string // see nameForms
	values                 []string // the sampled values that are neither NULL nor empty
}

// table is a live table. After a query has failed, err is set and later queries return no rows.
type table struct {
	db      *sql.DB
	dialect outbox.Dialect
	err     error

	schema, name string
	columns      []*column
	keys         [][]*column // unique keys, the primary key first
	predicates   []string    // of partial indexes
	siblings     []string    // the tables of its schema
	sampled      int
	rows         [][]string         // the sample, with NULL as ""
	cells        [][]sql.NullString // the sample
	now          time.Time          // by the database's clock, in the session's zone
}

// each visits the rows of a query.
func (t *table) each(ctx context.Context, statement string, args []any, visit func([]sql.NullString)) {
	if t.err != nil {
		return
	}
	t.err = db.ReadRows(ctx, t.db, statement, func(values [][]byte) error {
		visit(mapEach(values, func(v []byte) sql.NullString { return sql.NullString{String: string(v), Valid: v != nil} }))
		return nil
	}, args...)
}

// query returns rows as text, with NULL as "".
func (t *table) query(ctx context.Context, statement string, args ...any) (out [][]string) {
	t.each(ctx, statement, args, func(row []sql.NullString) { out = append(out, texts(row)) })
	return out
}

func texts(row []sql.NullString) []string {
	return mapEach(row, func(cell sql.NullString) string { return cell.String })
}

// list returns the first column of a query's rows.
func (t *table) list(ctx context.Context, statement string, args ...any) (out []string) {
	for _, row := range t.query(ctx, statement, args...) {
		out = append(out, row[0])
	}
	return out
}

func (t *table) quoted() string {
	return t.dialect.QuoteIdent(t.schema) + "." + t.dialect.QuoteIdent(t.name)
}

// ref qualifies the column, so that ORDER BY does not take it for an output column.
func (t *table) ref(c *column) string {
	return t.dialect.QuoteIdent(t.name) + "." + t.dialect.QuoteIdent(c.name)
}

// asText is an expression for the column's value as a configuration file would spell it.
func (t *table) asText(c *column) string {
	switch {
	case c.kind == binary:
		return t.ref(c)
	case t.dialect == outbox.Postgres, t.dialect == outbox.SQLite:
		return "CAST(" + t.ref(c) + " AS text)"
	case c.kind == boolean:
		return "CONCAT(" + t.ref(c) + " + 0)"
	}
	return "CONCAT(" + t.ref(c) + ")"
}

func (t *table) column(name string) *column {
	if i := indexName(names(t.columns), name); i >= 0 {
		return t.columns[i]
	}
	return nil
}

// indexName prefers the exact spelling to one that differs in case.
func indexName(names []string, name string) int {
	if i := slices.Index(names, name); i >= 0 {
		return i
	}
	return slices.IndexFunc(names, func(n string) bool { return strings.EqualFold(n, name) })
}

func names(columns []*column) (out []string) {
	for _, c := range columns {
		out = append(out, c.name)
	}
	return out
}

func (t *table) cut(c *column) string {
	value := t.asText(c)
	if t.dialect == outbox.SQLite {
		// Any column can hold bytes, and substr ends a text at its first zero byte. It also makes an empty blob NULL.
		value = fmt.Sprintf("CASE WHEN instr(%s, char(0)) THEN CAST(%s AS blob) WHEN length(%[1]s) = 0 THEN '' ELSE %[1]s END", value, t.ref(c))
	}
	return fmt.Sprintf("substr(%s, 1, %d)", value, sampleChars)
}

// sample reads rows from both ends of the key, where history and backlog usually are.
func (t *table) sample(ctx context.Context) {
	cells := mapEach(t.columns, t.cut)
	read := func(order string, limit int) (rows [][]sql.NullString) {
		query := fmt.Sprintf("SELECT %s FROM %s %s LIMIT %d", strings.Join(cells, ", "), t.quoted(), order, limit)
		t.each(ctx, query, nil, func(row []sql.NullString) { rows = append(rows, row) })
		return rows
	}
	rows := read("", 2*sampleRows)
	if len(rows) == 2*sampleRows && len(t.keys) > 0 {
		order := "ORDER BY " + t.ref(t.keys[0][0])
		rows = append(read(order, sampleRows), read(order+" DESC", sampleRows)...)
	}
	t.sampled, t.cells, t.rows = len(rows), rows, mapEach(rows, texts)
	for _, row := range t.rows {
		for i, value := range row {
			if value != "" {
				t.columns[i].values = append(t.columns[i].values, value)
			}
		}
	}
}

// filled reports whether every row appears to have a value in c.
func (t *table) filled(c *column) bool { return len(c.values) == t.sampled }

func every[T any](items []T, ok func(T) bool) bool {
	return !slices.ContainsFunc(items, func(item T) bool { return !ok(item) })
}

func filter[T any](items []T, keep func(T) bool) []T {
	var kept []T // nil if there are none
	for _, item := range items {
		if keep(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

func mapEach[T, U any](items []T, convert func(T) U) (out []U) {
	for _, item := range items {
		out = append(out, convert(item))
	}
	return out
}

func distinct(values []string) []string { return slices.Compact(slices.Sorted(slices.Values(values))) }

func repeats(values []string) bool { return len(distinct(values)) < len(values) }
