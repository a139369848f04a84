package table

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

// stateRedirected is the state of a companion row that only holds the topic that an operator chose for its event.
const stateRedirected event.State = "REDIRECTED"

// withoutRedirect is the condition that a companion row holds no such topic.
var withoutRedirect = redirect.Noted("last_error") + " IS NOT TRUE"

// clearRetries returns the statements that delete the companion rows of sent events, except for their chosen topics.
func (s *Store) clearRetries(rows []event.RowID) []string {
	remove := s.deleteRetries(rows) + " AND state <> 'DISCARDED'"
	if s.deletes() {
		return []string{remove}
	}
	return []string{remove + " AND " + withoutRedirect,
		fmt.Sprintf("UPDATE %s SET state = '%s', next_retry_at = NULL, replay = 0 WHERE row_id IN (%s) AND state <> 'DISCARDED'",
			s.companion, stateRedirected, db.Join(rows, ",", s.rowLiteral))}
}

// Redirected is the condition that a row or its companion row has a redirect note.
func (a adminTable) Redirected() string {
	condition := a.withCompanion(redirect.Noted("c.last_error"))
	if column := a.m.Columns.LastError; column != "" {
		condition += " OR " + redirect.Noted(a.text(column))
	}
	return "(" + condition + ")"
}

// NoteTopic stores a redirect note in the companion. It returns false if the table's own last error has to hold it.
func (a adminTable) NoteTopic(ctx context.Context, id, topic string) (bool, error) {
	if !a.hasCompanion {
		if a.m.Columns.LastError != "" {
			return false, nil
		}
		if _, err := a.db.Write(ctx, CompanionDDL(a.Engine, a.Table)); err != nil {
			return false, fmt.Errorf("create table %s: %w", a.companion, err)
		}
		a.hasCompanion = true
	}
	_, err := a.repair(ctx, []string{id}, "TRUE", nil, "", func(r *retry) {
		r.state, r.after = r.row.State, r.row.dueIn
		if r.state != event.StateFailed && r.state != event.StateDead && r.state != event.StateDiscarded {
			r.state = stateRedirected
		}
		r.lastError = redirect.With(r.lastError, topic)
	})
	return true, err
}
