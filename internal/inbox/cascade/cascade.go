// Package cascade finds the rows that a DELETE would remove besides those that it names.
package cascade

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/postrider/postrider/outbox"
)

// Query runs a statement and returns its last column.
type Query func(ctx context.Context, query string, args ...any) ([]string, error)

// Querier is a pool or a transaction of database/sql.
type Querier interface {
	QueryContext(ctx context.Context, query string, args ...any) (*sql.Rows, error)
}

// On returns the Query of a pool or a transaction.
func On(db Querier) Query {
	return func(ctx context.Context, query string, args ...any) (values []string, err error) {
		rows, err := db.QueryContext(ctx, query, args...)
		if err != nil {
			return nil, err
		}
		defer rows.Close()
		columns, err := rows.Columns()
		if err != nil {
			return nil, err
		}
		for rows.Next() {
			var v string
			if err := rows.Scan(slices.Repeat([]any{&v}, len(columns))...); err != nil {
				return nil, err
			}
			values = append(values, v)
		}
		return values, rows.Err()
	}
}

// A DELETE also applies to partitions and inheritance children, which have keys and triggers of their own.
const postgresTree = `WITH RECURSIVE tree(oid) AS (
	SELECT to_regclass($1::text)::oid UNION SELECT inhrelid FROM pg_inherits JOIN tree ON inhparent = tree.oid) `

// statements lists the tables with a cascading foreign key (on MySQL, with any), and the source of what runs on a DELETE.
func statements(d outbox.Dialect, table string) (keys, triggers string, args []any, err error) {
	parts, err := outbox.SplitTable(table)
	if err != nil {
		return "", "", nil, err
	}
	name := parts[len(parts)-1]
	switch d {
	case outbox.Postgres:
		// A function in another language is returned as an executed string, so that all of its text is searched.
		quoted, err := d.QuoteTable(table)
		return postgresTree + `SELECT DISTINCT coalesce(pg_partition_root(conrelid), conrelid::regclass)::text FROM pg_constraint
				WHERE contype = 'f' AND confdeltype = 'c' AND confrelid IN (TABLE tree) ORDER BY 1`,
			postgresTree + `SELECT CASE lanname WHEN 'plpgsql' THEN prosrc ELSE 'EXECUTE ' || quote_literal(prosrc) END
				FROM pg_trigger JOIN pg_proc p ON p.oid = tgfoid JOIN pg_language l ON l.oid = prolang
				WHERE tgrelid IN (TABLE tree) AND tgtype & 8 <> 0 AND tgenabled IN ('O', 'A') AND NOT tgisinternal
				UNION SELECT pg_get_ruledef(oid) FROM pg_rewrite WHERE ev_class IN (TABLE tree) AND ev_type = '4' AND ev_enabled IN ('O', 'A')`,
			[]any{quoted}, err
	case outbox.SQLite:
		return `SELECT DISTINCT m.name FROM sqlite_schema m, pragma_foreign_key_list(m.name) k
				WHERE m.type = 'table' AND k."table" = ? COLLATE NOCASE AND k.on_delete = 'CASCADE' ORDER BY 1`,
			`SELECT sql FROM sqlite_schema WHERE type = 'trigger' AND tbl_name = ? COLLATE NOCASE`,
			[]any{name}, nil
	}
	schema := strings.Join(parts[:len(parts)-1], "")
	return "SELECT DISTINCT CONCAT('`', REPLACE(table_schema, '`', '``'), '`.`', REPLACE(table_name, '`', '``'), '`') FROM information_schema.key_column_usage " +
			"WHERE referenced_table_schema = COALESCE(NULLIF(?, ''), DATABASE()) AND referenced_table_name = ? ORDER BY 1",
		`SELECT COALESCE(action_statement, '') FROM information_schema.triggers
			WHERE event_object_schema = COALESCE(NULLIF(?, ''), DATABASE()) AND event_object_table = ? AND event_manipulation = 'DELETE'`,
		[]any{schema, name}, nil
}

// mysqlCascades reads the definition of a table that references parent, because MariaDB hides the ON DELETE action from
// a user with only SELECT. A definition that cannot be read counts as cascading.
func mysqlCascades(ctx context.Context, query Query, child, parent string) bool {
	definition, err := query(ctx, "SHOW CREATE TABLE "+child)
	key := regexp.MustCompile("(?i)REFERENCES (.*\\.)?[`\"]?" + regexp.QuoteMeta(parent) + "[`\"]? \\(.*\\) ON DELETE CASCADE")
	return err != nil || len(definition) == 0 || key.MatchString(definition[0])
}

// Find describes the tables that lose rows when a row of table is deleted, or returns "" if there are none.
// It sees foreign keys, and triggers and rules that themselves contain a DELETE. MySQL and MariaDB show only those
// that the user has a privilege on.
func Find(ctx context.Context, query Query, d outbox.Dialect, table string) (string, error) {
	keys, triggers, args, err := statements(d, table)
	if err != nil {
		return "", err
	}
	children, err := query(ctx, keys, args...)
	if err != nil {
		return "", fmt.Errorf("list the foreign keys to %s: %w", table, err)
	}
	sources, err := query(ctx, triggers, args...)
	if err != nil {
		return "", fmt.Errorf("list the triggers of %s: %w", table, err)
	}
	var found []string
	for _, child := range children {
		if d == outbox.Postgres || d == outbox.SQLite || mysqlCascades(ctx, query, child, args[1].(string)) {
			found = append(found, child+" (foreign key with ON DELETE CASCADE)")
		}
	}
	for _, source := range sources {
		if name, deletes := deletedTable(d, source); deletes {
			found = append(found, strings.TrimSpace(name+" (trigger or rule)"))
		}
	}
	return strings.Join(found, ", "), nil
}
