package infer

import (
	"cmp"
	"context"
	"database/sql"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/text/spelling"
)

// catalog holds a database's catalog queries. All but tables and now take the schema and the table.
type catalog struct {
	tables     string // schema, name, whether the name alone finds it
	columns    string // name, type, nullable, serial, default, comment
	keys       string // index, column
	checks     string // text that contains CHECK constraints
	predicates string
	readers    string // descriptions of what may read the table from the change log
	neighbors  string // table and column, for the other tables of the schema
	updates    string // text that names each column which the database may change when a row is updated
	now        string
}

const pgTable = `format('%I.%I', $1::text, $2::text)::regclass`

var postgresCatalog = catalog{
	tables: `SELECT nspname, relname, pg_table_is_visible(c.oid)::int FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
		WHERE relkind IN ('r', 'p') AND nspname !~ '^(pg_|information_schema$)' ORDER BY 1, 2`,
	columns: `SELECT attname,
			coalesce((SELECT 'enum(' || string_agg(quote_literal(enumlabel), ',' ORDER BY enumsortorder) || ')' FROM pg_enum WHERE enumtypid = t.oid),
				format_type(coalesce(nullif(typbasetype, 0), t.oid), atttypmod)),
			(NOT attnotnull)::int, (attidentity <> '' OR pg_get_expr(adbin, adrelid) LIKE 'nextval(%')::int,
			pg_get_expr(adbin, adrelid), col_description(attrelid, attnum)
		FROM pg_attribute JOIN pg_type t ON t.oid = atttypid LEFT JOIN pg_attrdef ON (adrelid, adnum) = (attrelid, attnum)
		WHERE attrelid = ` + pgTable + ` AND attnum > 0 AND NOT attisdropped ORDER BY attnum`,
	keys: `SELECT indexrelid::text, attname FROM pg_index CROSS JOIN unnest(indkey::int2[]) WITH ORDINALITY k(num, n)
			LEFT JOIN pg_attribute ON (attrelid, attnum) = (indrelid, num)
		WHERE indrelid = ` + pgTable + ` AND indisunique AND indisvalid AND indpred IS NULL AND n <= indnkeyatts ORDER BY indisprimary DESC, 1, n`,
	checks:     `SELECT pg_get_constraintdef(oid) FROM pg_constraint WHERE contype = 'c' AND conrelid = ` + pgTable,
	predicates: `SELECT pg_get_expr(indpred, indrelid) FROM pg_index WHERE indpred IS NOT NULL AND indrelid = ` + pgTable,
	readers: `SELECT 'publication ' || pubname FROM pg_publication_tables WHERE schemaname = $1 AND tablename = $2
		UNION ALL SELECT 'replication slot ' || slot_name FROM pg_replication_slots WHERE database = current_database() AND plugin <> 'pgoutput'`,
	neighbors: `SELECT relname, attname FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_attribute ON attrelid = c.oid
		WHERE nspname = $1 AND relname <> $2 AND relkind IN ('r', 'p') AND NOT relispartition AND attnum > 0 AND NOT attisdropped ORDER BY 1, attnum`,
	updates: `SELECT pg_get_triggerdef(t.oid) || prosrc FROM pg_trigger t JOIN pg_proc p ON p.oid = tgfoid
		WHERE tgrelid = ` + pgTable + ` AND tgtype & 16 <> 0`,
	now: `SELECT to_char(now(), 'YYYY-MM-DD HH24:MI:SS')`,
}

var mysqlCatalog = catalog{
	tables: `SELECT table_schema, table_name, table_schema = DATABASE() FROM information_schema.tables
		WHERE table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema') ORDER BY 1, 2`,
	columns: `SELECT column_name, column_type, is_nullable = 'YES', extra LIKE '%auto_increment%' OR column_default LIKE 'nextval(%', column_default, column_comment
		FROM information_schema.columns WHERE table_schema = ? AND table_name = ? ORDER BY ordinal_position`,
	keys: `SELECT index_name, column_name FROM information_schema.statistics WHERE table_schema = ? AND table_name = ? AND non_unique = 0
		ORDER BY index_name <> 'PRIMARY', index_name, seq_in_index`,
	checks: `SELECT CONCAT('CHECK ', check_clause) FROM information_schema.table_constraints JOIN information_schema.check_constraints USING (constraint_schema, constraint_name)
		WHERE table_schema = ? AND table_name = ?`,
	neighbors: `SELECT table_name, column_name FROM information_schema.columns WHERE table_schema = ? AND table_name <> ? ORDER BY 1, ordinal_position`,
	updates: `SELECT text FROM (SELECT table_schema s, table_name t, CONVERT(column_name USING utf8mb4) text FROM information_schema.columns WHERE extra LIKE '%on update%'
		UNION ALL SELECT event_object_schema, event_object_table, CONVERT(action_statement USING utf8mb4) FROM information_schema.triggers WHERE event_manipulation = 'UPDATE') u
		WHERE s = ? AND t = ?`,
	now: `SELECT CONCAT(NOW())`,
}

var sqliteCatalog = catalog{
	tables: `SELECT 'main', name, 1 FROM sqlite_master WHERE type = 'table' ORDER BY name`,
	columns: `SELECT name, type, NOT "notnull" AND pk = 0, pk = 1 AND upper(type) = 'INTEGER' AND max(pk) OVER () = 1, dflt_value, ''
		FROM pragma_table_xinfo(?2, ?1) ORDER BY cid`,
	keys: `SELECT '', name, pk FROM pragma_table_info(?2, ?1) WHERE pk > 0
		UNION ALL SELECT l.name, i.name, seqno FROM pragma_index_list(?2, ?1) l, pragma_index_info(l.name) i WHERE "unique" AND NOT partial ORDER BY 1, 3`,
	checks:     `SELECT sql FROM sqlite_master WHERE type = 'table' AND name = ?2`,
	predicates: `SELECT substr(sql, instr(upper(sql), 'WHERE')) FROM pragma_index_list(?2, ?1) JOIN sqlite_master USING (name) WHERE partial`,
	neighbors:  `SELECT m.name, c.name FROM sqlite_master m, pragma_table_info(m.name, ?1) c WHERE m.type = 'table' AND m.name <> ?2 AND m.rootpage > 0 ORDER BY 1, cid`,
	updates:    `SELECT sql FROM sqlite_master WHERE type = 'trigger' AND tbl_name = ?2 AND sql LIKE '%update%'`,
	now:        `SELECT datetime()`,
}

func (t *table) catalog() catalog {
	switch t.dialect {
	case outbox.Postgres:
		return postgresCatalog
	case outbox.SQLite:
		return sqliteCatalog
	case outbox.MariaDB: // constraint names are unique only within a table
		c := mysqlCatalog
		c.checks = `SELECT CONCAT('CHECK ', check_clause) FROM information_schema.check_constraints WHERE constraint_schema = ? AND table_name = ?`
		return c
	}
	return mysqlCatalog
}

// describe runs a catalog query, if the database has it.
func (t *table) describe(ctx context.Context, query string) []string {
	if query == "" {
		return nil
	}
	return t.list(ctx, query, t.schema, t.name)
}

// inspect reads a table's definition and a sample of its rows. It also returns the value for outbox.table.
func inspect(ctx context.Context, db *sql.DB, dialect outbox.Dialect, name string) (*table, string) {
	t := &table{db: db, dialect: dialect}
	spelled := t.locate(ctx, name)
	checks := strings.Join(t.describe(ctx, t.catalog().checks), "\n")
	for _, row := range t.query(ctx, t.catalog().columns, t.schema, t.name) {
		c := &column{name: row[0], sqlType: row[1], kind: kindOf(row[1]), nullable: row[2] == "1", serial: row[3] == "1", initial: defaultValue(row[4]), comment: row[5]}
		c.labels = comparedWith(`CHECK[\s(]*`, c.name, checks)
		if strings.HasPrefix(c.sqlType, "enum(") {
			c.labels, c.sqlType = literals(c.sqlType), "enum"
		}
		t.columns = append(t.columns, c)
	}
	prefix := sharedPrefix(names(t.columns))
	for _, c := range t.columns {
		c.forms = nameForms(c.name, prefix)
	}
	keys := t.query(ctx, t.catalog().keys, t.schema, t.name)
	for i, row := range keys {
		if i == 0 || row[0] != keys[i-1][0] {
			t.keys = append(t.keys, nil)
		}
		last := &t.keys[len(t.keys)-1]
		*last = append(*last, t.column(row[1]))
	}
	t.keys = filter(t.keys, func(key []*column) bool { return every(key, func(c *column) bool { return c != nil && !c.nullable }) })
	t.predicates = t.describe(ctx, t.catalog().predicates)
	t.now = parseTime(cmp.Or(t.list(ctx, t.catalog().now)...))
	t.sample(ctx)
	return t, spelled
}

// locate finds the table that the user means: in any case, and with or without quotes around a name that has a dot.
func (t *table) locate(ctx context.Context, name string) (spelled string) {
	if parts, err := outbox.SplitTable(name); err == nil {
		name = strings.Join(parts, ".")
	}
	tables := t.query(ctx, t.catalog().tables)
	var short, qualified []string
	for _, row := range tables {
		full := row[0] + "." + row[1]
		qualified = append(qualified, full)
		if row[2] == "1" {
			full = row[1]
		}
		short = append(short, full)
	}
	i := indexName(slices.Concat(short, qualified), name)
	if i < 0 {
		fix := "check the database in database.url and this user's privileges; write SCHEMA.TABLE for a table in another schema"
		if near := spelling.Nearest(name, short); near != "" {
			fix = "did you mean " + near + "?"
		}
		if t.err == nil {
			t.err = diagnosis.NotFound.New("table "+name, "does not exist").Say(fix)
		}
		return ""
	}
	found := tables[i%len(tables)]
	t.schema, t.name = found[0], found[1]
	for _, row := range tables {
		if row[0] == t.schema && row[1] != t.name {
			t.siblings = append(t.siblings, row[1])
		}
	}
	if i < len(tables) && found[2] == "1" {
		return spell(t.name)
	}
	return spell(t.schema) + "." + spell(t.name)
}

var (
	plainName = regexp.MustCompile(`^[\pL\d_]+$`)
	literal   = regexp.MustCompile(`'((?:[^']|'')*)'|(-?\b\d+\b)`)
	quotedSQL = regexp.MustCompile(`^\(?(?:b|_\w+)?'((?:[^']|'')*)'`)
)

// spell quotes a name that contains the configuration's separators.
func spell(name string) string {
	if plainName.MatchString(name) {
		return name
	}
	return outbox.Postgres.QuoteIdent(name)
}

func defaultValue(expression string) string {
	if m := quotedSQL.FindStringSubmatch(strings.ReplaceAll(expression, `\'`, "'")); m != nil {
		return strings.ReplaceAll(m[1], "''", "'")
	}
	value, _, _ := strings.Cut(expression, "::")
	if strings.EqualFold(value, "NULL") {
		return ""
	}
	return strings.Trim(value, `()"`)
}

func literals(expression string) (out []string) {
	for _, m := range literal.FindAllStringSubmatch(expression, -1) {
		out = append(out, strings.ReplaceAll(m[1], "''", "'")+m[2])
	}
	return out
}

// comparedWith returns the values of the first "column IN (...)" after the pattern before, as any of the databases prints it.
func comparedWith(before, column, expression string) []string {
	in := regexp.MustCompile(`(?i)` + before + columnPattern(column) + `(?:IN\s*\(([^)]*)\)|= ANY \(+ARRAY\[([^\]]*)\])`)
	m := in.FindStringSubmatch(strings.ReplaceAll(expression, `\'`, "'"))
	if m == nil {
		return nil
	}
	return literals(m[1] + m[2])
}

func columnPattern(name string) string {
	return "[\"`]?" + regexp.QuoteMeta(strings.ToValidUTF8(name, "")) + "[\"`]?\\)?(?:::text)?\\s*"
}

// indexed returns the values of c that partial indexes select.
func (t *table) indexed(c *column) (values []string) {
	equals := regexp.MustCompile(`(?i)[\s(]` + columnPattern(c.name) + `=\s*('[^']*'|\d+)`)
	for _, p := range t.predicates {
		values = append(values, comparedWith(`[\s(]`, c.name, p)...)
		for _, m := range equals.FindAllStringSubmatch(p, -1) {
			values = append(values, literals(m[1])...)
		}
	}
	return distinct(values)
}

// indexedNull reports whether a partial index selects the rows where c is NULL.
func (t *table) indexedNull(c *column) bool {
	return slices.ContainsFunc(t.predicates, regexp.MustCompile(`(?i)[\s(]`+columnPattern(c.name)+`IS NULL`).MatchString)
}
