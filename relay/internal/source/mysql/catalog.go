package mysql

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/mapping"
)

// catalog is what the server says about one table.
type catalog struct {
	schema, name string
	columns      []column
	indexes      []index
	checks       []string // clauses of CHECK constraints
	preserved    []string // ON UPDATE CURRENT_TIMESTAMP columns that updates must leave unchanged
}

// column adds what only this package needs to a db.Column.
type column struct {
	backend.Column
	length    int64 // of text: in characters, but in bytes for TEXT
	precision int   // digits of seconds, of times
	utc       bool  // its default is the time in UTC, whatever the session's zone
	anyCase   bool  // its collation does not tell A from a
	rowEnd    bool  // of a system-versioned table; the same in all current rows
}

type index struct {
	backend.Index
	cut bool // it goes on with something else: a prefix, an expression, a descending column
}

func ident(name string) string { return outbox.MySQL.QuoteIdent(name) }

// readCatalog looks the table up. It asks the table itself first, since the catalogue hides what the
// user may not see.
func readCatalog(ctx context.Context, db *sql.DB, s server, spec string) (catalog, error) {
	parts, err := outbox.SplitTable(spec)
	if err != nil {
		return catalog{}, usage("outbox.table", err.Error(), diagnosis.Say("use the table name exactly as it appears in the database"))
	}
	c := catalog{schema: s.database, name: parts[len(parts)-1]}
	if len(parts) == 2 {
		c.schema = parts[0]
	}
	err = readable(ctx, db, "SELECT 1 FROM "+c.table()+" LIMIT 0")
	switch number(err) {
	case 0:
	case errNoTable, errUnknownDatabase:
		return c, c.missing(ctx, db)
	case errNoTableRight, errNoColumnRight, errNoDatabaseRight:
		return c, c.right(s, "read access denied", "SELECT, UPDATE", &backend.HiddenError{Engine: outbox.MySQL, Schema: c.schema, User: s.user, Err: err})
	}
	if err != nil {
		return c, fmt.Errorf("inspect table %s: %w", c.table(), err)
	}
	for _, read := range []func(context.Context, *sql.DB) error{c.readKind, c.readColumns, c.readIndexes, c.readChecks} {
		if err := read(ctx, db); err != nil {
			return c, err
		}
	}
	return c, nil
}

func (c *catalog) table() string { return ident(c.schema) + "." + ident(c.name) }

// right is a set-up error about a missing right, with the statement that gives it.
func (c *catalog) right(s server, reason, rights string, err error) error {
	return diagnosis.Permission.New("table "+c.table(), reason).Wrap(err).
		SQL(fmt.Sprintf("GRANT %s ON %s TO %s", rights, c.table(), s.user))
}

func (c *catalog) missing(ctx context.Context, db *sql.DB) error {
	e := new(backend.MissingError).Setup("table "+c.table(), "does not exist")
	near, _ := backend.Values[string](ctx, db, `SELECT table_name FROM information_schema.tables WHERE table_schema = ?
ORDER BY table_name LIKE '%outbox%' DESC, table_name LIMIT 8`, c.schema)
	if len(near) > 0 {
		e.Reason += " (the database has " + strings.Join(near, ", ") + ")"
	}
	return e
}

// readKind wants a table whose rows belong to their transaction.
func (c *catalog) readKind(ctx context.Context, db *sql.DB) error {
	var kind string
	var engine sql.NullString
	err := db.QueryRowContext(ctx, "SELECT table_type, engine FROM information_schema.tables WHERE table_schema = ? AND table_name = ?", c.schema, c.name).
		Scan(&kind, &engine)
	switch {
	case errors.Is(err, sql.ErrNoRows): // lower_case_table_names may differ: the table was readable a moment ago
		return c.readRealName(ctx, db)
	case err != nil:
		return fmt.Errorf("inspect table %s: %w", c.table(), err)
	case kind != "BASE TABLE" && kind != "SYSTEM VERSIONED":
		return usage("table "+c.table(), "is a "+strings.ToLower(kind), diagnosis.Say("set outbox.table to the underlying table"))
	case engine.String != "InnoDB":
		return usage("table "+c.table(), fmt.Sprintf("uses the non-transactional engine %s, so events of rolled-back transactions would be sent", engine.String),
			diagnosis.Say(backend.BlocksWriters).SQL("ALTER TABLE "+c.table()+" ENGINE = InnoDB"))
	}
	return nil
}

func (c *catalog) readRealName(ctx context.Context, db *sql.DB) error {
	var schema, name string
	err := db.QueryRowContext(ctx, "SELECT table_schema, table_name FROM information_schema.tables WHERE lower(table_schema) = lower(?) AND lower(table_name) = lower(?)",
		c.schema, c.name).Scan(&schema, &name)
	if err != nil || schema == c.schema && name == c.name {
		return fmt.Errorf("inspect table %s: not found in information_schema", c.table())
	}
	c.schema, c.name = schema, name
	return c.readKind(ctx, db)
}

func (c *catalog) readColumns(ctx context.Context, db *sql.DB) (err error) {
	fields := func(col *column) []any {
		return []any{&col.Name, &col.Type, &col.FullType, &col.Nullable, &col.length, &col.precision, &col.Charset, &col.anyCase, &col.utc,
			&col.AutoUpdate, &col.Generated, &col.Default, &col.rowEnd}
	}
	c.columns, err = backend.Select(ctx, db, fields, `SELECT column_name, lower(data_type), column_type, is_nullable = 'YES',
coalesce(character_maximum_length, 0), coalesce(datetime_precision, 0), coalesce(character_set_name, ''),
coalesce(collation_name LIKE '%\_ci', FALSE), coalesce(lower(column_default) LIKE '%utc\_timestamp%', FALSE),
lower(extra) LIKE '%on update%', lower(extra) LIKE '%auto_increment%', coalesce(nullif(column_default, 'NULL'), ''), coalesce(generation_expression = 'ROW END', FALSE)
FROM information_schema.columns WHERE table_schema = ? AND table_name = ? ORDER BY ordinal_position`, c.schema, c.name)
	if err != nil {
		return fmt.Errorf("list columns of %s: %w", c.table(), err)
	}
	for i := range c.columns {
		col := &c.columns[i]
		if col.MaxChars = int(col.length); !strings.HasSuffix(col.Type, "char") {
			col.MaxChars = int(col.length / 4)
		}
	}
	return nil
}

// readIndexes keeps usable indexes over whole ascending columns, up to the first part that is not one.
// SHOW INDEX names the last columns differently on the two servers.
func (c *catalog) readIndexes(ctx context.Context, db *sql.DB) error {
	rows, err := db.QueryContext(ctx, "SHOW INDEX FROM "+c.table())
	if err != nil {
		return fmt.Errorf("list indexes of %s: %w", c.table(), err)
	}
	defer rows.Close()
	names, err := rows.Columns()
	if err != nil {
		return fmt.Errorf("list indexes of %s: %w", c.table(), err)
	}
	for rows.Next() {
		values, err := backend.ScanRow(len(names), rows.Scan)
		if err != nil {
			return fmt.Errorf("list indexes of %s: %w", c.table(), err)
		}
		field := func(name string) sql.NullString { return values[max(slices.Index(names, name), 0)] }
		if slices.Contains(names, "Visible") && field("Visible").String == "NO" ||
			slices.Contains(names, "Ignored") && field("Ignored").String == "YES" || field("Index_type").String != "BTREE" {
			continue
		}
		name := field("Key_name").String
		if len(c.indexes) == 0 || c.indexes[len(c.indexes)-1].Name != name {
			c.indexes = append(c.indexes, index{Index: backend.Index{Name: name, Unique: field("Non_unique").String == "0"}})
		}
		ix := &c.indexes[len(c.indexes)-1]
		if ix.cut || field("Sub_part").Valid || field("Collation").String != "A" || !field("Column_name").Valid {
			ix.cut, ix.Unique = true, false
			continue
		}
		// System versioning adds its ROW END column, which may be hidden, to every unique index.
		if col, listed := c.column(field("Column_name").String); !col.rowEnd && (listed || field("Column_name").String != "row_end") {
			ix.Columns = append(ix.Columns, field("Column_name").String)
		}
	}
	return rows.Err()
}

// readChecks reads CHECK clauses. A server that does not show them to this user has none for us.
func (c *catalog) readChecks(ctx context.Context, db *sql.DB) error {
	clauses, err := backend.Values[string](ctx, db, `SELECT cc.check_clause FROM information_schema.check_constraints cc
JOIN information_schema.table_constraints tc ON tc.constraint_schema = cc.constraint_schema AND tc.constraint_name = cc.constraint_name
WHERE tc.table_schema = ? AND tc.table_name = ? AND tc.constraint_type = 'CHECK'`, c.schema, c.name)
	if err != nil {
		return ctx.Err()
	}
	for _, clause := range clauses { // MySQL shows the quotes of its literals with backslashes.
		c.checks = append(c.checks, strings.ReplaceAll(clause, `\'`, `'`))
	}
	return nil
}

// column finds a column without regard to case, as the servers do.
func (c *catalog) column(name string) (column, bool) {
	for _, col := range c.columns {
		if strings.EqualFold(col.Name, name) {
			return col, true
		}
	}
	return column{}, false
}

func (c *catalog) names() mapping.Catalog {
	names := make([]string, len(c.columns))
	for i, col := range c.columns {
		names[i] = col.Name
	}
	return mapping.CatalogOf(c.table(), names)
}

// unique says whether no two rows have the same value in the column.
func (c *catalog) unique(name string) bool {
	return slices.ContainsFunc(c.indexes, func(ix index) bool {
		return ix.Unique && len(ix.Columns) == 1 && strings.EqualFold(ix.Columns[0], name)
	})
}

// starts says whether the index begins with these columns.
func (ix *index) starts(columns ...string) bool {
	return len(ix.Columns) >= len(columns) && slices.EqualFunc(ix.Columns[:len(columns)], columns, strings.EqualFold)
}

// readable runs a query that returns no rows and says whether the server lets this user ask it.
func readable(ctx context.Context, db backend.Queryer, query string) error {
	_, err := backend.Values[any](ctx, db, query)
	return err
}
