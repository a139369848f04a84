package schema

import (
	"context"
	"database/sql"
	"embed"
	"fmt"

	"github.com/postrider/postrider/outbox"
)

//go:embed audit/*.sql
var auditFiles embed.FS

var auditTable = table{name: "outbox_audit", columns: []string{
	"id", "started_at", "actor", "database_user", "action", "table_name", "selection", "reason", "events", "outcome",
}}

// PrintAudit returns the SQL of the optional migration that [Layout.ApplyAudit] runs.
func (l Layout) PrintAudit(d outbox.Dialect) (string, error) {
	c, err := l.auditCatalogue(d)
	if err != nil {
		return "", err
	}
	return c.relocate(c.steps[0].text), nil
}

// ApplyAudit creates outbox_audit, where the postrider command records repairs, in the outbox's schema.
// The migration has no version number and is not part of Apply, Print or Status. Errors are as for [Apply].
func (l Layout) ApplyAudit(ctx context.Context, db *sql.DB, d outbox.Dialect) (created bool, err error) {
	c, err := l.auditCatalogue(d)
	if err != nil {
		return false, err
	}
	s, err := open(ctx, db, d)
	if err != nil {
		return false, fmt.Errorf("create audit table: %w", err)
	}
	defer s.close()
	c.conn = s.conn
	if exists, err := c.hasAudit(ctx); exists || err != nil {
		return false, err
	}
	if err = c.mayCreate(ctx); err == nil {
		_, err = c.conn.ExecContext(ctx, c.relocate(c.steps[0].statements()[0]))
	}
	if err == nil {
		err = s.commit(ctx)
	}
	if err != nil {
		return false, fmt.Errorf("create audit table: %w", c.explain(ctx, err))
	}
	return true, nil
}

// HasAudit reports whether the audit table exists. Another table with its name is a *ConflictError.
func (l Layout) HasAudit(ctx context.Context, db *sql.DB, d outbox.Dialect) (bool, error) {
	c, err := l.auditCatalogue(d)
	if err != nil {
		return false, err
	}
	c.conn = db
	return c.hasAudit(ctx)
}

func (c catalogue) hasAudit(ctx context.Context) (bool, error) {
	have, err := c.columns(ctx, auditTable.name)
	if err != nil || len(have) == 0 {
		return false, err
	}
	if missing := auditTable.missing(have); len(missing) > 0 {
		return false, &ConflictError{Table: c.at.label(auditTable.name), Missing: missing}
	}
	return true, nil
}

func (l Layout) auditCatalogue(d outbox.Dialect) (catalogue, error) {
	if _, err := outbox.ParseDialect(string(d)); err != nil {
		return catalogue{}, err
	}
	at, err := l.locate(d)
	if err != nil {
		return catalogue{}, err
	}
	file := d
	if d == outbox.MariaDB {
		file = outbox.MySQL
	}
	text, err := auditFiles.ReadFile("audit/" + string(file) + ".sql")
	return catalogue{dialect: d, at: at, steps: []step{{text: string(text)}}}, err
}
