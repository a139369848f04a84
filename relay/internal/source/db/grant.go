package db

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
)

// ApplyAsAdministrator is the remedy for a missing table that the configured user may not create.
var ApplyAsAdministrator = diagnosis.Say("as an administrator, with the password in POSTRIDER_DATABASE_PASSWORD, " +
	"run with this configuration: ").Run("postrider schema apply --set database.user=ADMIN")

// Grant returns the statement that gives the connected user privileges on a quoted table. It has a placeholder if the
// server does not name the user.
func Grant(ctx context.Context, d Dialect, query Query, privileges, table string) string {
	user := "relay_user"
	if rows, err := query(ctx, "SELECT "+d.CurrentUser()); err == nil && len(rows) == 1 {
		user = rows[0][0].String
	}
	if parts, _ := outbox.SplitTable(table); len(parts) == 1 && d.GrantSchema() != "" {
		if rows, err := query(ctx, "SELECT "+d.GrantSchema()); err == nil && len(rows) == 1 && rows[0][0].Valid {
			table = d.Quote(rows[0][0].String) + "." + table
		}
	}
	return fmt.Sprintf("GRANT %s ON %s TO %s", privileges, table, d.Grantee(user))
}

// HiddenError is the cause of an error that keeps a user from the whole outbox table, so that no further check can run.
// Callers add the privileges that those checks would ask for.
type HiddenError struct {
	Engine  outbox.Dialect
	Schema  string // of tables whose names have none
	User    string // quoted for GRANT
	AtLogin bool   // The server refused to connect to the database.
	Err     error
}

func (h *HiddenError) Error() string { return h.Err.Error() }

func (h *HiddenError) Unwrap() error { return h.Err }

// Grant returns the statement that gives the user privileges on a quoted table.
func (h *HiddenError) Grant(privileges, table string) string {
	if parts, _ := outbox.SplitTable(table); len(parts) == 1 {
		table = h.Engine.QuoteIdent(h.Schema) + "." + table
	}
	return fmt.Sprintf("GRANT %s ON %s TO %s", privileges, table, h.User)
}
