package sqlstore

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
)

// An erasure's audit entry has this action. Its filter of this name lists row ids, separated by commas.
const (
	EraseAction    = "erase"
	LastSentFilter = "last_sent_rows"
)

// ErasedRows returns the ids that recent erasures from an outbox table have listed.
func (l AuditLog) ErasedRows(ctx context.Context, outboxTable string) (ids []string, err error) {
	var args []any
	rows, err := l.a.Query(ctx, fmt.Sprintf("SELECT selection FROM %s WHERE action = '%s' AND table_name = %s ORDER BY started_at DESC LIMIT 1000",
		l.name, EraseAction, l.a.binder(&args)(outboxTable)), args...)
	for _, r := range rows {
		var s struct {
			Filters map[string]string `json:"filters"`
		}
		if json.Unmarshal([]byte(r[0].String), &s) == nil && s.Filters[LastSentFilter] != "" {
			ids = append(ids, strings.Split(s.Filters[LastSentFilter], ",")...)
		}
	}
	return ids, l.explain(ctx, err, "SELECT")
}

// Amend stores an entry's selection and reason again.
func (l AuditLog) Amend(ctx context.Context, e *AuditEntry) error {
	var args []any
	bind := l.a.binder(&args)
	query := fmt.Sprintf("UPDATE %s SET selection = %s, reason = %s WHERE id = %s", l.name, bind(string(e.Selection)), bind(e.Reason), bind(e.ID))
	_, err := l.a.Exec(ctx, query, args...)
	return l.explain(ctx, err, "SELECT, INSERT, UPDATE")
}
