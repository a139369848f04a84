package postgres

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/jackc/pgx/v5"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
)

// skippedSchema returns the schema in search_path that has the table, but that the server skips because the user lacks
// USAGE on it. It returns "" if there is none.
func skippedSchema(ctx context.Context, conn *pgx.Conn, table string) (schema string) {
	_ = conn.QueryRow(ctx, `SELECT n.nspname::text FROM unnest(string_to_array(current_setting('search_path'), ',')) WITH ORDINALITY p(name, place)
		JOIN pg_namespace n ON btrim(p.name) IN (n.nspname::text, '"' || n.nspname || '"') JOIN pg_class t ON t.relnamespace = n.oid
		WHERE t.relname = $1::text AND NOT has_schema_privilege(n.oid, 'USAGE') ORDER BY p.place LIMIT 1`, table).Scan(&schema)
	return schema
}

// lacksUsage is the error for a table in a schema that the user may not use. The catalog still shows which of the
// privileges on the table are missing too.
func lacksUsage(ctx context.Context, conn *pgx.Conn, schema, table string, privileges []string) error {
	user, name := quote(conn.Config().User), quote(schema)+"."+quote(table)
	hidden := &backend.HiddenError{Engine: outbox.Postgres, Schema: schema, User: user, Err: errors.New("permission denied for schema " + schema)}
	fix := diagnosis.SQL(fmt.Sprintf("GRANT USAGE ON SCHEMA %s TO %s", quote(schema), user))
	missing, _ := selectAll(ctx, conn, func(privilege *string) []any { return []any{privilege} }, `SELECT p.name
		FROM pg_class t JOIN pg_namespace n ON n.oid = t.relnamespace, unnest(string_to_array($3::text, ',')) WITH ORDINALITY p(name, place)
		WHERE n.nspname = $1::text AND t.relname = $2::text
			AND NOT CASE p.name WHEN 'DELETE' THEN has_table_privilege(t.oid, p.name) ELSE has_any_column_privilege(t.oid, p.name) END
		ORDER BY p.place`, schema, table, strings.Join(privileges, ","))
	if len(missing) > 0 {
		fix = fix.Say("\n").SQL(hidden.Grant(strings.Join(missing, ", "), name))
	}
	return diagnosis.Permission.New("table "+name, hidden.Error()).Wrap(hidden).Then(fix)
}

// tablePrivileges returns what a store needs on its table, as far as its options tell.
func tablePrivileges(o event.StoreOptions) []string {
	switch {
	case o.ReadOnly:
		return []string{"SELECT"}
	case o.Table.AfterSend != "delete":
		return []string{"SELECT", "UPDATE"}
	case o.Table.Columns.Status == "":
		return []string{"SELECT", "DELETE"}
	}
	return []string{"SELECT", "UPDATE", "DELETE"}
}
