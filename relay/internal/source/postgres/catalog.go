package postgres

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgdialect"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgtable"
)

// column is a column as the catalogue describes it.
type column struct {
	name      string
	kind      string // the type's name in pg_type, of domains the base type's
	sqlType   string // for casts, with its length
	typmod    int32
	enum      []string // labels, in order
	notNull   bool
	identity  string // "a" always, "d" by default, ""
	fallback  string // its default, or ""
	canSelect bool
	sequence  *sequence // behind its identity or default, or nil
}

func (c column) cachedSequence() string {
	if c.sequence == nil || c.sequence.cache == 1 {
		return ""
	}
	return c.sequence.named
}

// maxChars is the length of a varchar(n) or char(n), 0 without limit.
func (c column) maxChars() int {
	if (c.kind == "varchar" || c.kind == "bpchar") && c.typmod > 4 {
		return int(c.typmod - 4)
	}
	return 0
}

// sequence is where a column's default takes its numbers.
type sequence struct {
	oid              uint32
	cache, increment int64
	cycle            bool
	named            string
}

// catalog is what the server knows of the table.
type catalog struct {
	oid         uint32
	schema      string
	table       string
	kind        string // relkind
	database    uint32
	columns     []column
	sequence    *sequence
	indexes     []backend.Index // with "" for the column of an expression
	checks      []check
	user        string
	rowSecurity bool
	zone        string // the session's default TimeZone
	charset     *pgtable.Charset
	recovery    bool
	readOnly    bool
	readOnlyFix diagnosis.Text
}

// check is a CHECK constraint over one column.
type check struct{ name, column, expr string }

func (c *catalog) column(name string) (column, bool) {
	i := slices.IndexFunc(c.columns, func(col column) bool { return col.name == name })
	if i < 0 {
		return column{}, false
	}
	return c.columns[i], true
}

func (c *catalog) columnNames() string {
	names := make([]string, len(c.columns))
	for i := range c.columns {
		names[i] = c.columns[i].name
	}
	return strings.Join(names, ", ")
}

// quoted is the table's name for SQL, with its schema: later changes of search_path do not matter.
func (c *catalog) quoted() string { return quote(c.schema) + "." + quote(c.table) }

// replaced is the condition for the names leading to other objects than at the start. A table that is missing for a moment
// is none.
func (c *catalog) replaced() string {
	table := "to_regclass(" + lit(c.quoted()) + ")"
	text := fmt.Sprintf("%s::oid <> %d OR (SELECT oid FROM pg_database WHERE datname = current_database()) <> %d", table, c.oid, c.database)
	if c.sequence != nil {
		text += fmt.Sprintf(" OR %s IS NOT NULL AND NOT EXISTS (SELECT FROM pg_sequence WHERE seqrelid = %d)", table, c.sequence.oid)
	}
	return "coalesce(" + text + ", false)"
}

func quote(name string) string { return outbox.Postgres.QuoteIdent(name) }

// lit quotes a text as an SQL literal.
func lit(s string) string { return pgdialect.SQL.Literal(s) }

// readCatalog finds the table and reads all that matters of it. privileges are those that the caller needs on it.
func readCatalog(ctx context.Context, conn *pgx.Conn, name string, privileges ...string) (*catalog, error) {
	quoted, err := outbox.Postgres.QuoteTable(name)
	if err != nil {
		return nil, diagnosis.Usage.New("outbox.table", err.Error()).
			Say("use table or schema.table, and double-quote any part that contains a dot")
	}
	c := &catalog{}
	if c.charset, err = pgtable.CharsetOf(ctx, conn.PgConn()); err != nil {
		return nil, err
	}
	var oid *uint32
	err = conn.QueryRow(ctx, `SELECT to_regclass($1::text)::oid, current_user::text, current_setting('TimeZone'),
		pg_is_in_recovery(), current_setting('default_transaction_read_only') = 'on',
		(SELECT oid FROM pg_database WHERE datname = current_database())`, quoted).
		Scan(&oid, &c.user, &c.zone, &c.recovery, &c.readOnly, &c.database)
	parts, _ := outbox.SplitTable(name)
	if backend.SQLState(err) == codePrivilege && len(parts) == 2 {
		return nil, lacksUsage(ctx, conn, parts[0], parts[1], privileges)
	}
	if err == nil && oid == nil && len(parts) == 1 {
		if schema := skippedSchema(ctx, conn, parts[0]); schema != "" {
			return nil, lacksUsage(ctx, conn, schema, parts[0], privileges)
		}
	}
	if c.readOnly {
		c.readOnlyFix = readOnlyFix(ctx, conn, c.user)
	}
	if err != nil {
		return nil, fmt.Errorf("look up table %s: %w", quoted, err)
	}
	if oid == nil {
		return nil, missingTable(ctx, conn, name, quoted)
	}
	c.oid = *oid
	for _, part := range []func(context.Context, *pgx.Conn) error{
		c.readTable, c.readColumns, c.readSequences, c.readIndexes, c.readChecks,
	} {
		if err := part(ctx, conn); err != nil {
			return nil, fmt.Errorf("inspect table %s: %w", quoted, err)
		}
	}
	return c, nil
}

func (c *catalog) readTable(ctx context.Context, conn *pgx.Conn) error {
	return conn.QueryRow(ctx, `SELECT n.nspname::text, t.relname::text, t.relkind::text,
		row_security_active(t.oid)
		FROM pg_class t JOIN pg_namespace n ON n.oid = t.relnamespace WHERE t.oid = $1::oid`, c.oid).
		Scan(&c.schema, &c.table, &c.kind, &c.rowSecurity)
}

// selectAll is db.Select for pgx.
func selectAll[T any](ctx context.Context, conn *pgx.Conn, fields func(*T) []any, query string, args ...any) ([]T, error) {
	rows, _ := conn.Query(ctx, query, args...) // The rows report the error.
	return pgx.CollectRows(rows, func(row pgx.CollectableRow) (item T, err error) {
		err = row.Scan(fields(&item)...)
		return item, err
	})
}

func (c *catalog) readColumns(ctx context.Context, conn *pgx.Conn) (err error) {
	fields := func(col *column) []any {
		return []any{&col.name, &col.kind, &col.sqlType, &col.typmod, &col.enum, &col.notNull, &col.identity, &col.fallback, &col.canSelect}
	}
	c.columns, err = selectAll(ctx, conn, fields, `SELECT a.attname::text, coalesce(b.typname, y.typname)::text,
		format_type(a.atttypid, a.atttypmod), coalesce(nullif(y.typtypmod, -1), a.atttypmod),
		coalesce((SELECT array_agg(e.enumlabel::text ORDER BY e.enumsortorder) FROM pg_enum e WHERE e.enumtypid = y.oid), '{}'),
		a.attnotnull OR y.typnotnull, a.attidentity::text,
		coalesce((SELECT pg_get_expr(adbin, adrelid) FROM pg_attrdef WHERE adrelid = a.attrelid AND adnum = a.attnum), ''),
		has_column_privilege(a.attrelid, a.attnum, 'SELECT')
		FROM pg_attribute a JOIN pg_type y ON y.oid = a.atttypid LEFT JOIN pg_type b ON b.oid = nullif(y.typbasetype, 0)
		WHERE a.attrelid = $1::oid AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum`, c.oid)
	return err
}

func (c *catalog) readSequences(ctx context.Context, conn *pgx.Conn) error {
	type numbered struct {
		column string
		sequence
	}
	fields := func(n *numbered) []any { return []any{&n.column, &n.oid, &n.cache, &n.increment, &n.cycle, &n.named} }
	found, err := selectAll(ctx, conn, fields, `SELECT a.attname::text, s.seqrelid, s.seqcache, s.seqincrement, s.seqcycle, s.seqrelid::regclass::text
		FROM pg_attribute a
		LEFT JOIN pg_attrdef f ON f.adrelid = a.attrelid AND f.adnum = a.attnum
		JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.refclassid = 'pg_class'::regclass
				AND d.refobjid = a.attrelid AND d.refobjsubid = a.attnum AND d.deptype = 'i'
			OR d.classid = 'pg_attrdef'::regclass AND d.objid = f.oid AND d.refclassid = 'pg_class'::regclass
		JOIN pg_sequence s ON s.seqrelid = CASE WHEN d.deptype = 'i' THEN d.objid ELSE d.refobjid END
		WHERE a.attrelid = $1::oid`, c.oid)
	for _, n := range found {
		if i := slices.IndexFunc(c.columns, func(col column) bool { return col.name == n.column }); i >= 0 {
			c.columns[i].sequence = &n.sequence
		}
	}
	return err
}

func (c *catalog) readIndexes(ctx context.Context, conn *pgx.Conn) (err error) {
	fields := func(x *backend.Index) []any { return []any{&x.Columns, &x.Partial, &x.Unique, &x.Predicate} }
	c.indexes, err = selectAll(ctx, conn, fields, `SELECT ARRAY(SELECT coalesce(a.attname::text, '') FROM unnest(x.indkey[0:x.indnkeyatts - 1]) WITH ORDINALITY k(n, o)
			LEFT JOIN pg_attribute a ON a.attrelid = x.indrelid AND a.attnum = k.n AND k.n > 0 ORDER BY k.o),
		x.indpred IS NOT NULL, x.indisunique, coalesce(pg_get_expr(x.indpred, x.indrelid), '')
		FROM pg_index x JOIN pg_class i ON i.oid = x.indexrelid JOIN pg_am m ON m.oid = i.relam
		WHERE x.indrelid = $1::oid AND x.indisvalid AND m.amname = 'btree'`, c.oid)
	return err
}

func (c *catalog) readChecks(ctx context.Context, conn *pgx.Conn) (err error) {
	fields := func(k *check) []any { return []any{&k.name, &k.column, &k.expr} }
	c.checks, err = selectAll(ctx, conn, fields, `SELECT k.conname::text, a.attname::text, pg_get_expr(k.conbin, k.conrelid)
		FROM pg_constraint k JOIN pg_attribute a ON a.attrelid = k.conrelid AND a.attnum = k.conkey[1]
		WHERE k.conrelid = $1::oid AND k.contype = 'c' AND cardinality(k.conkey) = 1`, c.oid)
	return err
}

// missingTable names what there is nearby.
func missingTable(ctx context.Context, conn *pgx.Conn, name, quoted string) error {
	parts, _ := outbox.SplitTable(name)
	last := parts[len(parts)-1]
	e := new(backend.MissingError).Setup("table "+quoted, "does not exist")
	near, _ := selectAll(ctx, conn, func(name *string) []any { return []any{name} }, `SELECT n.nspname || '.' || t.relname FROM pg_class t JOIN pg_namespace n ON n.oid = t.relnamespace
		WHERE t.relkind IN ('r', 'p') AND n.nspname NOT IN ('pg_catalog', 'information_schema')
			AND (lower(t.relname) = lower($1::text) OR t.relname ILIKE '%outbox%') AND t.relname <> 'outbox_cursor'
		ORDER BY pg_table_is_visible(t.oid) DESC, lower(t.relname) = lower($1::text) DESC, 1 LIMIT 5`, last)
	if len(near) > 0 {
		e.Reason += " in the search path (this database has " + strings.Join(near, ", ") + ")"
	}
	return e
}
