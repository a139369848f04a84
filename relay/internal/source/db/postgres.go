package db

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

type postgres struct {
	standard
	zone    string // of timestamps without a time zone
	charset *pgtable.Charset
}

var (
	postgresSortLiteral = regexp.MustCompile(`^(NULL|'([^'\\]|'')*'|E'([^'\\]|''|\\\\)*')$`)
	arrayEscaper        = strings.NewReplacer(`\`, `\\`, `"`, `\"`)
)

func (postgres) Traits() Traits { return Traits{MarksNeedStatus: true, NullsLast: true} }

// Literal does not depend on standard_conforming_strings.
func (postgres) Literal(text string) string {
	text = "'" + strings.ReplaceAll(text, "'", "''") + "'"
	if strings.Contains(text, `\`) {
		return " E" + strings.ReplaceAll(text, `\`, `\\`)
	}
	return text
}

func (postgres) BytesLiteral(hex string) string    { return "decode('" + hex + "', 'hex')" }
func (p postgres) Value(_ Ref, text string) string { return p.Literal(text) }
func (postgres) Param(n int) string                { return "$" + strconv.Itoa(n) }
func (p postgres) Text(c Ref) string               { return p.Raw(c) }
func (p postgres) EventID(c Ref) string            { return p.Raw(c) }
func (postgres) Contains(expr, part string) string {
	return "position(" + part + " IN " + expr + ") > 0"
}
func (postgres) SortLiteral(c Ref) string       { return "quote_nullable(" + c.Expr + ")" }
func (postgres) IsSortLiteral(text string) bool { return postgresSortLiteral.MatchString(text) }
func (postgres) exact(expr string) string       { return "(" + expr + `) COLLATE "C"` }

func (p postgres) Raw(c Ref) string {
	if c.Kind == KindBinary {
		return c.Expr
	}
	return p.AsText(c.Expr)
}

func (p postgres) RowID(key []Ref) string {
	return p.exact(Join(key, " || ',' || ", func(c Ref) string {
		return idPart(c, p.exact(p.AsText(c.Expr)), "encode("+c.Expr+", 'hex')", p.exact(p.utcText(c.Expr)))
	}))
}

// element turns one part of a row id into an array element.
func (postgres) element(c Ref, part string) (_ string, valid bool) {
	switch part = unescapeID(part); c.Kind {
	case KindInteger:
		return part, IsInteger(part)
	case KindBinary:
		return `"\\x` + part + `"`, isHex(part)
	case KindUUID:
		return part, isUUID(part)
	}
	return `"` + arrayEscaper.Replace(part) + `"`, true
}

func (p postgres) array(c Ref, elements string) string {
	return p.Literal("{"+elements+"}") + "::" + c.FullType + "[]"
}

func (p postgres) RowsIn(key []Ref, rows []event.RowID) string {
	keys := splitIDs(key, rows, p.element)
	switch {
	case len(keys) == 0:
		return "FALSE"
	case len(key) == 1:
		return keyColumns(key) + " = ANY (" + p.Literal("{"+keyValues(keys, 0)+"}") + ")"
	}
	arrays := make([]string, len(key))
	for i, c := range key {
		arrays[i] = p.array(c, keyValues(keys, i))
	}
	return keyColumns(key) + " IN (SELECT * FROM unnest" + tuple(arrays) + ")"
}

func (p postgres) IDValues(key []Ref, row event.RowID) []string {
	return splitID(key, row, func(c Ref, part string) (string, bool) {
		element, valid := p.element(c, part)
		if c.Kind != KindInteger {
			element = "(" + p.array(c, element) + ")[1]"
		}
		return element, valid
	})
}

func (p postgres) IDTime(_ Ref, text string) string {
	return p.utcText(p.Literal(text) + "::timestamptz")
}

func (postgres) Digest(columns []Ref) string {
	return "hashtextextended(concat_ws(',', " + Join(columns, ", ", func(c Ref) string {
		if c.Kind == KindInstant {
			return "(" + c.Expr + " AT TIME ZONE 'UTC')::text"
		}
		return c.Expr + `::text COLLATE "C"`
	}) + `) COLLATE "C", 0)`
}

func (p postgres) Tag(c Ref) string {
	tag := "encode(sha224(" + p.charset.Bytes(c.Expr+"::text") + "), 'base64')"
	switch c.Kind {
	case KindInstant: // its text depends on the session
		tag = p.AsText(p.Micros(c))
	case KindLocalTime, KindInteger, KindUUID:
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

func (postgres) CreateIndex(_, _, table string, columns []string) string {
	return "CREATE INDEX CONCURRENTLY ON " + table + " " + tuple(columns)
}

func (p postgres) regclass(parts []string) string {
	return "to_regclass(" + p.Literal(Join(parts, ".", p.Quote)) + ")"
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

func (postgres) Parking() *Parking {
	return &Parking{
		Session: "SELECT set_config('idle_in_transaction_session_timeout', '15s', true), set_config('bytea_output', 'hex', true), " +
			"set_config('synchronous_commit', replace(current_setting('synchronous_commit'), 'off', 'on'), true)",
		// IF NOT EXISTS does not see a table that is being created.
		LockCreation: "SELECT pg_advisory_xact_lock(hashtext('postrider parked'))",
		MayCreate:    "SELECT has_schema_privilege(coalesce(nullif($1, ''), current_schema()), 'CREATE')",
		Serial:       "GENERATED ALWAYS AS IDENTITY", Bytes: "BYTEA", Time: "TIMESTAMPTZ", Now: "clock_timestamp()", StatementTime: "statement_timestamp()",
		Headers: "TEXT", TextHeaders: true, ExplicitID: " OVERRIDING SYSTEM VALUE",
	}
}
