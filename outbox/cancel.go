package outbox

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/internal/base/sqlitebusy"
)

// ErrCannotCancel is what errors.Is finds in an error of Cancel when the table or the relay's mode cannot keep a canceled
// event from being published.
var ErrCannotCancel = errors.New("events cannot be canceled")

// Cancel deletes the scheduled event with this id within the caller's transaction. If it returns true and the transaction
// commits, the event is never published, even if the commit comes after the due time. The id can then be written again.
//
// It returns false if the transaction sees no such event, if the event is due or will be within a second by the database's
// clock, or if a relay has sent it or tried to. The event may then be published.
//
// An error matches ErrCannotCancel in log-only mode (relay.after_send: leave), if that mode cannot be ruled out, and for a
// table without Columns.EventID, Columns.NextRetryAt or Options.Untried. The transaction stays usable after any result,
// except for errors that end every transaction, such as a lost connection or a deadlock on MySQL.
//
// The user needs the SELECT and DELETE privileges on the table.
func (w *Writer) Cancel(ctx context.Context, tx Tx, id string) (bool, error) {
	if w.err != nil {
		return false, w.err
	}
	if tx == nil {
		return false, errors.New("cancel an event: the transaction is nil")
	}
	canceled, err := w.table.cancel(ctx, tx, id)
	if err != nil {
		return false, fmt.Errorf("cancel an event in %s: %w", w.table.name, pgerror.Explain(sqlitebusy.Explain(err)))
	}
	return canceled, nil
}

func (t *table) cancel(ctx context.Context, tx Tx, id string) (bool, error) {
	switch {
	case !t.has(idField):
		return false, fmt.Errorf("%w: the table has no column for their ids\nname it in Options.Columns.EventID", ErrCannotCancel)
	case t.scheduled == nil:
		return false, fmt.Errorf("%w: the table has no column for their due times\nname it in Options.Columns.NextRetryAt", ErrCannotCancel)
	case t.Untried == "":
		return false, fmt.Errorf("%w: a scheduled row cannot be told from a failed one\n"+
			"set Options.Untried to an SQL condition for rows that no relay has tried to send", ErrCannotCancel)
	}
	r := row{id: id, args: [fieldCount]any{idField: id}}
	if t.checkName(idField, id, -1) != nil || t.EventIDType != Text && t.uuid(&r) != nil {
		return false, nil //nolint:nilerr // No event can have this id.
	}
	switch t.dialect {
	case Postgres:
		return t.cancelPostgres(ctx, tx, r.args[idField])
	case SQLite: // A statement reads the clock after it has the write lock.
		return matches(ctx, tx, "DELETE"+t.cancelable("?"), r.args[idField])
	}
	return t.cancelMySQL(ctx, tx, r.args[idField])
}

// cancelPostgres works in a savepoint, which undoes a deletion that came too late and keeps an error from aborting the
// caller's transaction.
func (t *table) cancelPostgres(ctx context.Context, tx Tx, id any) (canceled bool, err error) {
	if _, err := tx.ExecContext(ctx, "SAVEPOINT postrider_cancel"); err != nil {
		return false, err
	}
	if err = t.ruleOutLogOnly(ctx, tx); err == nil {
		// WHERE is evaluated before any wait for the row's lock, and RETURNING after it.
		canceled, err = matches(ctx, tx,
			"WITH deleted AS (DELETE"+t.cancelable("$1")+" RETURNING "+t.notDue()+" AS in_time) SELECT 1 FROM deleted WHERE in_time", id)
	}
	ctx, stop := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second) // A deletion that is not reported must not stay.
	defer stop()
	if !canceled {
		if _, failed := tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT postrider_cancel"); failed != nil {
			return false, errors.Join(err, failed)
		}
	}
	if _, failed := tx.ExecContext(ctx, "RELEASE SAVEPOINT postrider_cancel"); failed != nil {
		return false, errors.Join(err, failed)
	}
	return canceled, err
}

// cancelMySQL looks without a lock first. Under REPEATABLE READ, locking a missing id would block other services' inserts,
// and locking a row that is in flight would block its mark. It then takes the lock apart from the DELETE, because a
// statement's clock stands still while it waits.
func (t *table) cancelMySQL(ctx context.Context, tx Tx, id any) (bool, error) {
	if err := t.ruleOutLogOnly(ctx, tx); err != nil {
		return false, err
	}
	find := t.selectOne() + t.cancelable("?") + " LIMIT 1"
	for _, statement := range []string{find, find + " FOR UPDATE"} {
		if found, err := matches(ctx, tx, statement, id); !found {
			return false, err
		}
	}
	return matches(ctx, tx, "DELETE"+t.cancelable("?"), id)
}

// cancelable is a statement from its FROM on, for the row with an id if it can be canceled. CASE hides the other columns from
// the planner, since a search of their indexes would lock ranges in which other services insert.
func (t *table) cancelable(id string) string {
	table, _ := t.dialect.QuoteTable(t.Table)
	return fmt.Sprintf(" FROM %s WHERE %s = %s AND CASE WHEN (%s) AND %s THEN 1 ELSE 0 END = 1",
		table, t.dialect.QuoteIdent(t.columns[idField]), id, t.Untried, t.notDue())
}

// notDue is the condition that a row is due in more than a second. Relays look for a cancellation only if a row's time is
// later than its creation, and the second covers the rounding of both.
func (t *table) notDue() string {
	due := t.dialect.QuoteIdent(t.Columns.NextRetryAt)
	switch {
	case t.dialect == SQLite:
		return "julianday(" + due + ") > julianday('now', '+1 second')"
	case t.dialect != Postgres && t.TimeZone == nil:
		return due + " > NOW(6) + INTERVAL 1 SECOND"
	case t.dialect != Postgres:
		return fmt.Sprintf("%s > UTC_TIMESTAMP(6) + INTERVAL %d SECOND", due, zoneOffset(t.TimeZone, time.Now())+1)
	}
	instant := due + " > clock_timestamp() + interval '1 second'"
	if t.TimeZone == nil {
		return instant
	}
	// TimeZone applies only to a column without a zone. The addition turns a domain into its base type.
	return fmt.Sprintf("CASE WHEN pg_typeof(%[1]s + interval '0') = 'timestamptz'::regtype THEN %[2]s "+
		"ELSE %[1]s > (clock_timestamp() AT TIME ZONE 'UTC') + interval '%[3]d seconds' END", due, instant, zoneOffset(t.TimeZone, time.Now())+1)
}

// zoneOffset is in seconds east of UTC. Around a change it is the larger offset, since the database's clock may be on the
// other side of that, and a due event must not look an hour away.
func zoneOffset(zone *time.Location, now time.Time) int {
	_, before := now.Add(-time.Minute).In(zone).Zone()
	_, after := now.Add(time.Minute).In(zone).Zone()
	return max(before, after)
}

// selectOne starts a query for matches, with at most one row. MySQL counts the rows of a SELECT only if it has INTO.
func (t *table) selectOne() string {
	if t.dialect == Postgres {
		return "SELECT 1"
	}
	return "SELECT 1 INTO @postrider_found"
}

// matches reports whether a statement has found a row. It goes by the count, because a Tx cannot return rows.
func matches(ctx context.Context, tx Tx, statement string, args ...any) (bool, error) {
	result, err := tx.ExecContext(ctx, statement, args...)
	if err != nil {
		return false, err
	}
	n, err := result.RowsAffected()
	return n > 0 && err == nil, err
}
