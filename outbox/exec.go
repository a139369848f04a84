package outbox

import (
	"context"
	"database/sql"
	"errors"
	"strings"

	"github.com/postrider/postrider/internal/base/followup"
	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/internal/base/sqlitebusy"
)

// Exec executes a statement of the business and writes the events, in one round trip on PostgreSQL: the INSERT
// goes along as a WITH in front of the statement. Elsewhere, and when the statement is not an INSERT, UPDATE,
// DELETE or SELECT, or the events need more than one INSERT, or a handler's events have no ids, it is the statement and then
// Write. With both the result is that of the statement, and its error is the driver's own; events are checked, and their errors told, as
// by Write.
//
// The events are written also when the statement changes no row. Where that means that nothing happened, as with an
// UPDATE that looks for a version, read RowsAffected and roll back.
//
// Args are the statement's parameters and nothing else: options of a driver among them would be counted. On PostgreSQL
// statement and INSERT see the same snapshot, so a trigger of the one does not see the other's row; a table with a rule
// that makes several statements of one refuses a WITH: call ExecContext and Write there.
func (w *Writer) Exec(ctx context.Context, tx Tx, events []Event, query string, args ...any) (sql.Result, error) {
	if w.err != nil {
		return nil, w.err
	}
	if tx == nil {
		return nil, errors.New("execute a statement with events: the transaction is nil")
	}
	if len(events) == 0 {
		return tx.ExecContext(ctx, query, args...)
	}
	cause, reader := followup.Of(tx)
	rows, err := w.rows(ctx, events, cause)
	if err != nil {
		return nil, err
	}
	if w.table.dialect == Postgres && takesWith(query) && !hasDerived(rows) {
		if s := w.table.statement(rows, len(args)); len(s.rows) == len(rows) {
			result, err := tx.ExecContext(ctx, "WITH postrider_events AS ("+s.Query+") "+query, append(args[:len(args):len(args)], s.Args...)...)
			return result, pgerror.Explain(s.ErrAmong(err))
		}
	}
	result, err := tx.ExecContext(ctx, query, args...)
	if err != nil {
		return nil, pgerror.Explain(sqlitebusy.Explain(err))
	}
	if err := (followUps{w, tx, reader}).write(ctx, rows); err != nil {
		return nil, err
	}
	return result, nil
}

// takesWith says whether a statement may follow a WITH. One that has its own, or begins with a comment, is left alone.
func takesWith(query string) bool {
	word := strings.TrimLeft(query, " \t\r\n")
	if end := strings.IndexAny(word, " \t\r\n"); end > 0 {
		word = word[:end]
	}
	for _, verb := range []string{"INSERT", "UPDATE", "DELETE", "SELECT"} {
		if strings.EqualFold(word, verb) {
			return true
		}
	}
	return false
}
