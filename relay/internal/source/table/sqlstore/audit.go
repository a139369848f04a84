package sqlstore

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/source/db"
)

// AuditEntry is a row of the audit table.
type AuditEntry struct {
	ID           string          `json:"id"`
	StartedAt    string          `json:"started_at"`
	Actor        string          `json:"actor"`
	DatabaseUser string          `json:"database_user"`
	Action       string          `json:"action"`
	Table        string          `json:"table_name"`
	Selection    json.RawMessage `json:"selection,omitempty"`
	Reason       string          `json:"reason"`
	Events       int64           `json:"events"`
	Outcome      string          `json:"outcome"`
}

// AuditLog reads and writes the audit table. A missing table or privilege is a Diagnosis.
type AuditLog struct {
	a    *Admin
	name string

	// These narrow List, unless they are empty.
	Search     string // text in the selection, the actor or the reason, in any case
	EventID    string // a whole value in the selection
	DiscardsOf string // an outbox table
}

// AuditLog returns the audit table in the schema of the configured outbox.table.
func (a *Admin) AuditLog(outboxTable string) AuditLog {
	l := AuditLog{a: a, name: "outbox_audit"}
	if parts, err := outbox.SplitTable(outboxTable); err == nil && len(parts) > 1 {
		l.name = a.Quote(parts[0]) + "." + l.name
	}
	return l
}

// Insert adds an entry. The database supplies the time and its user.
func (l AuditLog) Insert(ctx context.Context, e *AuditEntry) error {
	values := l.a.DB().CurrentUser()
	var args []any
	for _, v := range []string{e.ID, e.Actor, e.Action, e.Table, string(e.Selection), e.Reason} {
		values += ", " + l.a.binder(&args)(strings.ToValidUTF8(v, "\uFFFD"))
	}
	_, err := l.a.Exec(ctx, "INSERT INTO "+l.name+" (database_user, id, actor, action, table_name, selection, reason) VALUES ("+values+")", args...)
	return l.explain(ctx, err, "SELECT, INSERT, UPDATE")
}

// Update records how far a repair has got.
func (l AuditLog) Update(ctx context.Context, id string, events int64, outcome string) error {
	var args []any
	bind := l.a.binder(&args)
	query := fmt.Sprintf("UPDATE %s SET events = %d, outcome = %s WHERE id = %s", l.name, events, bind(outcome), bind(id))
	_, err := l.a.Exec(ctx, query, args...)
	return l.explain(ctx, err, "SELECT, INSERT, UPDATE")
}

// List returns the newest entries first, starting after the entry with the id after if that is not empty.
func (l AuditLog) List(ctx context.Context, after string, limit int) ([]AuditEntry, error) {
	var args []any
	where, bind := "WHERE TRUE", l.a.binder(&args)
	has := func(column, text string) string {
		pattern := "%" + strings.NewReplacer("!", "!!", "%", "!%", "_", "!_").Replace(text) + "%"
		return "LOWER(" + column + ") LIKE LOWER(" + bind(pattern) + ") ESCAPE '!'"
	}
	if quoted, _ := json.Marshal(l.EventID); l.EventID != "" { // A string always encodes.
		where += " AND " + has("selection", string(quoted))
	}
	if quoted, _ := json.Marshal(l.Search); l.Search != "" {
		where += " AND (" + has("selection", string(quoted[1:len(quoted)-1]))
		where += " OR " + has("actor", l.Search) + " OR " + has("reason", l.Search) + ")"
	}
	if l.DiscardsOf != "" {
		where += " AND action = 'discard' AND table_name = " + bind(l.DiscardsOf)
	}
	if after != "" {
		at := func() string { return "(SELECT started_at FROM " + l.name + " WHERE id = " + bind(after) + ")" }
		where += fmt.Sprintf(" AND started_at <= %s AND (started_at < %s OR id < %s)", at(), at(), bind(after))
	}
	rows, err := l.a.Query(ctx, fmt.Sprintf(`SELECT id, %s, actor, database_user, action, table_name, selection, reason, events, outcome
		FROM %s %s ORDER BY started_at DESC, id DESC LIMIT %d`, l.a.DB().RFC3339("started_at"), l.name, where, limit), args...)
	entries := make([]AuditEntry, len(rows))
	for i, r := range rows {
		entries[i] = AuditEntry{
			ID: r[0].String, StartedAt: r[1].String, Actor: r[2].String, DatabaseUser: r[3].String, Action: r[4].String,
			Table: r[5].String, Selection: json.RawMessage(r[6].String), Reason: r[7].String, Events: r.Int(8), Outcome: r[9].String,
		}
	}
	return entries, l.explain(ctx, err, "SELECT")
}

func (l AuditLog) explain(ctx context.Context, err error, privileges string) error {
	if err == nil {
		return nil
	}
	e := &diagnosis.Diagnosis{Thing: "table " + l.name, Err: err}
	switch {
	case db.NoTable(err):
		e.Kind, e.Reason, e.Fix = diagnosis.NotFound, "does not exist", diagnosis.Say("create it: ").Run("postrider schema apply --only audit")
	case db.NoColumn(err):
		e.Kind, e.Reason, e.Fix = diagnosis.Conflict, "is not Postrider's audit table", diagnosis.Say("if no other program uses it, rename it, then run: ").
			Run("postrider schema apply --only audit")
	case db.Denied(err):
		e.Kind, e.Reason, e.Fix = diagnosis.Permission, "permission denied", diagnosis.SQL(db.Grant(ctx, l.a.DB(), l.a.Query, privileges, l.name))
	default:
		return fmt.Errorf("table %s: %w", l.name, err)
	}
	return e
}
