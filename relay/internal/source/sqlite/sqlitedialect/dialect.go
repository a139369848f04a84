// Package sqlitedialect spells the SQL of SQLite for the shared code. It links no driver of its own.
package sqlitedialect

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
)

type sqlite struct{ db.Standard }

var sqliteSortLiteral = regexp.MustCompile(`^(NULL|` + db.NumberLiteral + `|X'([0-9A-F]{2})*'|'([^']|'')*')$`)

// FitInteger has nothing to do, because every integer column has 64 bits.
func (sqlite) FitInteger(_ db.Ref, expr string) string { return expr }

func (sqlite) Traits() db.Traits              { return db.Traits{Embedded: true, Untyped: true} }
func (s sqlite) Text(c db.Ref) string         { return s.Raw(c) }
func (sqlite) SortLiteral(c db.Ref) string    { return "quote(" + c.Expr + ")" }
func (sqlite) IsSortLiteral(text string) bool { return sqliteSortLiteral.MatchString(text) }
func (sqlite) exact(expr string) string       { return "(" + expr + ") COLLATE BINARY" }

func (sqlite) Literal(text string) string {
	return "'" + strings.ReplaceAll(strings.ReplaceAll(text, "'", "''"), "\x00", "' || char(0) || '") + "'"
}

func (s sqlite) Value(c db.Ref, text string) string {
	if db.BareNumber(c, text) {
		return text
	}
	return s.Literal(text)
}

// Raw reads an empty blob as text, because the driver would return it as NULL.
func (sqlite) Raw(c db.Ref) string {
	return fmt.Sprintf("iif(typeof(%[1]s) = 'blob' AND length(%[1]s) > 0, %[1]s, CAST(%[1]s AS TEXT))", c.Expr)
}

func (s sqlite) EventID(c db.Ref) string {
	return fmt.Sprintf("iif(typeof(%[1]s) = 'blob' AND length(%[1]s) = 16, lower(concat_ws('-', hex(substr(%[1]s, 1, 4)), hex(substr(%[1]s, 5, 2)), "+
		"hex(substr(%[1]s, 7, 2)), hex(substr(%[1]s, 9, 2)), hex(substr(%[1]s, 11)))), %[2]s)", c.Expr, s.Raw(c))
}

func (s sqlite) Now() string                 { return s.parse("'now'") }
func (s sqlite) BoundNow() string            { return s.Now() }
func (s sqlite) EventMicros(c db.Ref) string { return s.Micros(c) }
func (sqlite) RFC3339(column string) string  { return column }
func (sqlite) DaysAgo(days int) string       { return fmt.Sprintf("date('now', '-%d days')", days) }

func (sqlite) parse(text string) string {
	return "(CAST(round(unixepoch(" + text + ", 'subsec') * 1000) AS INTEGER) * 1000)"
}

func (s sqlite) Micros(c db.Ref) string {
	if c.Absent() {
		return "NULL"
	}
	n := "CAST(" + c.Expr + " AS INTEGER)"
	return fmt.Sprintf("iif(%s > 100000000, CAST(%s AS INTEGER), %s)", n, db.EpochMicros(n, "/"), s.parse(c.Expr))
}

func (sqlite) Time(_ db.Ref, format *db.TimeFormat, micros string) string {
	layout := "%Y-%m-%d %H:%M:%f"
	if format != nil && format.Digits > 0 {
		return format.Epoch(micros, "/")
	} else if format != nil && format.ISO {
		layout = "%Y-%m-%dT%H:%M:%fZ"
	}
	return "strftime('" + layout + "', (" + micros + ") / 1e6, 'unixepoch')"
}

func (s sqlite) RowID(key []db.Ref) string {
	return s.exact(db.Join(key, " || ',' || ", func(c db.Ref) string {
		text := s.exact(s.AsText(c.Expr))
		if c.Kind == db.KindInteger {
			return fmt.Sprintf("CASE typeof(%s) WHEN 'integer' THEN %s WHEN 'text' THEN '%%t' || %s END", c.Expr, text, db.EscapeID(text))
		}
		return fmt.Sprintf("CASE typeof(%[1]s) WHEN 'blob' THEN '%%x' || hex(%[1]s) WHEN 'integer' THEN '%%i' || %[1]s WHEN 'text' THEN %[2]s END", c.Expr, db.EscapeID(text))
	}))
}

func (s sqlite) idLiteral(c db.Ref, part string) (string, bool) {
	switch {
	case c.Kind == db.KindInteger && !strings.HasPrefix(part, "%t"):
		return db.IDLiteral(s, db.KindInteger, part)
	case strings.HasPrefix(part, "%x"):
		return db.IDLiteral(s, db.KindBinary, part[2:])
	case strings.HasPrefix(part, "%i"):
		return db.IDLiteral(s, db.KindInteger, part[2:])
	}
	return db.IDLiteral(s, db.KindText, strings.TrimPrefix(part, "%t"))
}

func (s sqlite) RowsIn(key []db.Ref, rows []event.RowID) string {
	keys := db.SplitIDs(key, rows, s.idLiteral)
	switch {
	case len(keys) == 0:
		return "FALSE"
	case len(key) == 1:
		return db.KeyColumns(key) + " IN (" + db.KeyValues(keys, 0) + ")"
	}
	return db.KeyColumns(key) + " IN (SELECT * FROM (VALUES " + db.Join(keys, ",", db.Tuple) + "))" // a bare VALUES list would not use the index
}

func (s sqlite) IDValues(key []db.Ref, row event.RowID) []string {
	return db.SplitID(key, row, s.idLiteral)
}
func (s sqlite) IDTime(_ db.Ref, text string) string { return s.Literal(text) }

// Digest calls a function that package sqlite adds to its connections.
func (sqlite) Digest(columns []db.Ref) string { return "postrider_digest" + db.KeyColumns(columns) }

// Tag takes the start of the value, because stored tags were written without a hash function.
func (s sqlite) Tag(c db.Ref) string {
	return s.exact(fmt.Sprintf("coalesce(length(%[1]s) || ':' || hex(substr(%[1]s, 1, 512)), '')", c.Expr))
}

func (sqlite) LookupJoin(table, on string) string { return "LEFT JOIN " + table + " c ON " + on }
func (sqlite) KeyType() string                    { return "TEXT" }
func (sqlite) Tables([]string) string             { return "SELECT name FROM sqlite_schema WHERE type = 'table'" }
func (sqlite) CurrentUser() string                { return "''" }
func (sqlite) Parking() *db.Parking               { return nil }

func (s sqlite) CreateIndex(_, uniqueName, table string, columns []string) diagnosis.Text {
	return diagnosis.Say(db.BlocksWriters).SQL("CREATE INDEX " + s.Quote(uniqueName) + " ON " + table + " " + db.Tuple(columns))
}

func (s sqlite) TableExists(parts []string) string {
	return "SELECT 1 FROM sqlite_schema WHERE name = " + s.Literal(parts[len(parts)-1]) + " COLLATE NOCASE"
}

func (sqlite) StoredColumns(ctx context.Context, query db.Query, table string) ([]db.StoredColumn, error) {
	return db.StoredColumns(query(ctx, `SELECT c.name, c.type, iif(c."notnull", '', 'YES'), iif(c.hidden, 'GENERATED', '')
		FROM sqlite_schema s, pragma_table_xinfo(s.name) c
		WHERE s.type = 'table' AND '"' || replace(s.name, '"', '""') || '"' = ? COLLATE NOCASE ORDER BY c.cid`, table))
}

// Export hides the declared type, from which the driver would parse times.
func (s sqlite) Export(c db.StoredColumn) (value, class string) {
	return "+" + s.Quote(c.Name), "typeof(" + s.Quote(c.Name) + ")"
}

func (sqlite) Import(args *[]any, _ db.StoredColumn, value *string, class string) string {
	*args = append(*args, db.Argument(value, class))
	return "?"
}

// Insert overrides a table's ON CONFLICT REPLACE.
func (sqlite) Insert(table string, columns []string, rows [][]string) string {
	return "INSERT OR ABORT INTO " + table + " " + db.Tuple(columns) + " VALUES " + db.Join(rows, ", ", db.Tuple)
}

func (sqlite) LacksPartition(context.Context, db.Query, string, string, int64) (bool, error) {
	return false, nil
}

func (sqlite) OpenTransactions(context.Context, db.Query, time.Duration) (diagnosis.List, string, error) {
	return nil, "SQLite does not list open transactions", nil
}

func (sqlite) Explain() string { return "EXPLAIN QUERY PLAN" }

func (sqlite) Inbox() db.InboxQueries {
	return db.InboxQueries{
		Tables:      "SELECT count(*) FROM sqlite_schema WHERE name IN ('inbox_events', 'inbox_horizon')",
		UniqueKeys:  `SELECT count(*) FROM pragma_index_list('inbox_events') i, pragma_index_info(i.name) c WHERE i."unique" AND c.name = 'event_id'`,
		OldestFirst: "ORDER BY processed_at",
	}
}

func (sqlite) AddCounter(string, string, bool) string { return "" }
func (sqlite) StorageQuery([]string) string           { return "" }

// SQL is the dialect of SQLite.
var SQL db.Dialect = sqlite{}
