// Package pgdialect spells the SQL of PostgreSQL for the shared code. It links no driver of its own.
package pgdialect

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

type postgres struct {
	db.Standard
	zone    string // of timestamps without a time zone
	charset *pgtable.Charset
}

var (
	postgresSortLiteral = regexp.MustCompile(`^(NULL|'([^'\\]|'')*'|E'([^'\\]|''|\\\\)*')$`)
	arrayEscaper        = strings.NewReplacer(`\`, `\\`, `"`, `\"`)
)

func (postgres) Traits() db.Traits { return db.Traits{MarksNeedStatus: true, NullsLast: true} }

// Literal does not depend on standard_conforming_strings.
func (postgres) Literal(text string) string {
	text = "'" + strings.ReplaceAll(text, "'", "''") + "'"
	if strings.Contains(text, `\`) {
		return " E" + strings.ReplaceAll(text, `\`, `\\`)
	}
	return text
}

func (postgres) BytesLiteral(hex string) string       { return "decode('" + hex + "', 'hex')" }
func (p postgres) Value(_ db.Ref, text string) string { return p.Literal(text) }
func (postgres) Param(n int) string                   { return "$" + strconv.Itoa(n) }
func (p postgres) Text(c db.Ref) string               { return p.Raw(c) }
func (p postgres) EventID(c db.Ref) string            { return p.Raw(c) }
func (postgres) Contains(expr, part string) string {
	return "position(" + part + " IN " + expr + ") > 0"
}
func (postgres) SortLiteral(c db.Ref) string    { return "quote_nullable(" + c.Expr + ")" }
func (postgres) IsSortLiteral(text string) bool { return postgresSortLiteral.MatchString(text) }
func (postgres) exact(expr string) string       { return "(" + expr + `) COLLATE "C"` }

func (p postgres) Raw(c db.Ref) string {
	if c.Kind == db.KindBinary {
		return c.Expr
	}
	return p.AsText(c.Expr)
}

func (p postgres) RowID(key []db.Ref) string {
	return p.exact(db.Join(key, " || ',' || ", func(c db.Ref) string {
		return db.IDPart(c, p.exact(p.AsText(c.Expr)), "encode("+c.Expr+", 'hex')", p.exact(p.utcText(c.Expr)))
	}))
}

// element turns one part of a row id into an array element.
func (postgres) element(c db.Ref, part string) (_ string, valid bool) {
	switch part = db.UnescapeID(part); c.Kind {
	case db.KindInteger:
		return part, db.IsInteger(part)
	case db.KindBinary:
		return `"\\x` + part + `"`, db.IsHex(part)
	case db.KindUUID:
		return part, db.IsUUID(part)
	}
	return `"` + arrayEscaper.Replace(part) + `"`, true
}

func (p postgres) array(c db.Ref, elements string) string {
	return p.Literal("{"+elements+"}") + "::" + c.FullType + "[]"
}

func (p postgres) RowsIn(key []db.Ref, rows []event.RowID) string {
	keys := db.SplitIDs(key, rows, p.element)
	switch {
	case len(keys) == 0:
		return "FALSE"
	case len(key) == 1:
		return db.KeyColumns(key) + " = ANY (" + p.Literal("{"+db.KeyValues(keys, 0)+"}") + ")"
	}
	arrays := make([]string, len(key))
	for i, c := range key {
		arrays[i] = p.array(c, db.KeyValues(keys, i))
	}
	return db.KeyColumns(key) + " IN (SELECT * FROM unnest" + db.Tuple(arrays) + ")"
}

func (p postgres) IDValues(key []db.Ref, row event.RowID) []string {
	return db.SplitID(key, row, func(c db.Ref, part string) (string, bool) {
		element, valid := p.element(c, part)
		if c.Kind != db.KindInteger {
			element = "(" + p.array(c, element) + ")[1]"
		}
		return element, valid
	})
}

func (p postgres) IDTime(_ db.Ref, text string) string {
	return p.utcText(p.Literal(text) + "::timestamptz")
}

func (postgres) Digest(columns []db.Ref) string {
	return "hashtextextended(concat_ws(',', " + db.Join(columns, ", ", func(c db.Ref) string {
		if c.Kind == db.KindInstant {
			return "(" + c.Expr + " AT TIME ZONE 'UTC')::text"
		}
		return c.Expr + `::text COLLATE "C"`
	}) + `) COLLATE "C", 0)`
}

func (p postgres) Tag(c db.Ref) string {
	tag := "encode(sha224(" + p.charset.Bytes(c.Expr+"::text") + "), 'base64')"
	switch c.Kind {
	case db.KindInstant: // its text depends on the session
		tag = p.AsText(p.Micros(c))
	case db.KindLocalTime, db.KindInteger, db.KindUUID:
		tag = p.AsText(c.Expr)
	}
	return p.exact("coalesce(" + tag + ", '')")
}

func (postgres) DeleteIDs(from, id string, ids []string, condition string) (string, []any) {
	return fmt.Sprintf("DELETE FROM %s WHERE %s = ANY ($1::text::int8[]) AND %s", from, id, condition), []any{"{" + strings.Join(ids, ",") + "}"}
}

// BindID uses a parameter, because the driver prepares and caches every distinct statement.
func (p postgres) BindID(args *[]any, id string) string {
	*args = append(*args, id)
	return p.Param(len(*args)) + "::int8"
}

// LookupJoin forces the lookup, because statistics say that the table is empty until long after it has filled. The
// EXISTS is evaluated once, and usually saves it.
func (postgres) LookupJoin(table, on string) string {
	return fmt.Sprintf("LEFT JOIN LATERAL (SELECT * FROM %[1]s c WHERE EXISTS (SELECT 1 FROM %[1]s) AND %[2]s LIMIT 1) c ON TRUE", table, on)
}

func (postgres) KeyType() string { return `TEXT COLLATE "C"` }

func (postgres) CreateIndex(_, _, table string, columns []string) diagnosis.Text {
	return diagnosis.SQL("CREATE INDEX CONCURRENTLY ON " + table + " " + db.Tuple(columns))
}

func (p postgres) regclass(parts []string) string {
	return "to_regclass(" + p.Literal(db.Join(parts, ".", p.Quote)) + ")"
}

func (postgres) ShareLock() string { return " FOR SHARE SKIP LOCKED" }

func (p postgres) TableExists(parts []string) string {
	return "SELECT 1 WHERE " + p.regclass(parts) + " IS NOT NULL"
}

func (p postgres) Tables(parts []string) string {
	return "SELECT relname::text AS name FROM pg_class WHERE relkind IN ('r', 'p', 'v') " +
		"AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = " + p.regclass(parts) + ")"
}

func (p postgres) Unused(table string) string {
	return "SELECT 1 WHERE pg_relation_size(" + p.Literal(table) + ") = 0"
}

func (postgres) Parking() *db.Parking {
	return &db.Parking{
		Session: "SELECT set_config('idle_in_transaction_session_timeout', '15s', true), set_config('bytea_output', 'hex', true), " +
			"set_config('synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'), true)",
		// IF NOT EXISTS does not see a table that is being created.
		LockCreation: "SELECT pg_advisory_xact_lock(hashtext('postrider parked'))",
		MayCreate:    "SELECT has_schema_privilege(coalesce(nullif($1, ''), current_schema()), 'CREATE')",
		Serial:       "GENERATED ALWAYS AS IDENTITY", Bytes: "BYTEA", Time: "TIMESTAMPTZ", Now: "clock_timestamp()", StatementTime: "statement_timestamp()",
		Headers: "TEXT", TextHeaders: true, ExplicitID: " OVERRIDING SYSTEM VALUE",
	}
}

func (p postgres) StorageQuery(table []string) string {
	return "SELECT concat(oid, '/', relfilenode) FROM pg_class WHERE oid = " + p.regclass(table)
}

func (p postgres) AddCounter(table, column string, partitioned bool) string {
	add := "ALTER TABLE " + table + " ADD " + column
	if !partitioned {
		return add + " bigint GENERATED BY DEFAULT AS IDENTITY"
	}
	// Before PostgreSQL 17, such a table cannot gain an identity column. A serial one needs a privilege for each writer.
	return fmt.Sprintf("DO $$BEGIN %s bigserial; EXECUTE format('GRANT USAGE ON SEQUENCE %%s TO PUBLIC', pg_get_serial_sequence(%s, '%s')); END$$",
		add, p.Literal(table), column)
}

// PartitionedQuery returns a row if a table, given by its quoted name, is partitioned or has child tables.
func PartitionedQuery(table string) string {
	return "SELECT 1 FROM pg_class WHERE (relkind = 'p' OR relhassubclass) AND oid = " + postgres{}.Literal(table) + "::regclass"
}

// For returns the dialect that reads times without a zone in that one, and spells text for that encoding of the server.
func For(zone string, charset *pgtable.Charset) db.Dialect {
	return postgres{zone: zone, charset: charset}
}

// SQL is the dialect where neither the zone nor the encoding matters.
var SQL db.Dialect = postgres{}
