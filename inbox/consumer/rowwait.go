package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/inbox/consumer/internal/txn"
	"github.com/postrider/postrider/internal/failure"
	"github.com/postrider/postrider/outbox"
)

// A member that freezes or loses its host keeps its open transactions, and so the rows of the events that it was handling.
// The server ends our wait for such a row after a second, which frees the worker and leaves no session behind. Handlers keep
// the session's own lock timeout.

// mayBeHeld reports whether an earlier owner of the partition, or an earlier attempt, can have the row of one of the events.
func (b batch) mayBeHeld() bool {
	return slices.ContainsFunc(b, func(j *job) bool {
		return j.wasParked || j.tried > 0 || j.rollbacks > 0 || j.from.Inherited(j.event.Offset)
	})
}

// rows returns the transaction for the statements that take the events' rows.
func (t *attempt) rows() outbox.Tx {
	if t.Dialect != outbox.SQLite && t.jobs.mayBeHeld() {
		return impatient{t.tx, t.Dialect}
	}
	return t.tx
}

// impatient bounds the lock wait of each INSERT.
type impatient struct {
	*txn.Tx
	dialect outbox.Dialect
}

// insertWithin lowers the timeout, runs the INSERT when its rows are first needed, restores the timeout, and yields those rows.
const insertWithin = `WITH taken (id) AS (%s),
	old AS (SELECT current_setting('lock_timeout') AS setting, set_config('lock_timeout', '1s', true))
	SELECT unnest(ids) FROM (SELECT ARRAY(SELECT id FROM taken WHERE setting IS NOT NULL) AS ids,
	set_config('lock_timeout', setting, true) FROM old OFFSET 0) AS done`

// boundInsert bounds an INSERT that returns nothing, where that takes no further statement.
func boundInsert(d outbox.Dialect, insert string) string {
	switch d {
	case outbox.Postgres:
		return fmt.Sprintf(insertWithin, insert+" RETURNING 1")
	case outbox.MariaDB:
		return "SET STATEMENT innodb_lock_wait_timeout = 1 FOR " + insert
	default:
		return insert
	}
}

func (tx impatient) ExecContext(ctx context.Context, query string, args ...any) (result sql.Result, err error) {
	if !strings.HasPrefix(query, "INSERT ") {
		return tx.Tx.ExecContext(ctx, query, args...)
	} else if tx.dialect != outbox.MySQL {
		result, err = tx.Tx.ExecContext(ctx, boundInsert(tx.dialect, query), args...)
		return result, explainHeld(err)
	}
	if err := tx.Begin(ctx); err != nil {
		return nil, err
	}
	defer tx.DeferAbort()() // The connection would otherwise go back to the pool with our timeout.
	if _, err := tx.SQL.ExecContext(ctx, "SET @postrider_wait = @@innodb_lock_wait_timeout, innodb_lock_wait_timeout = 1"); err != nil {
		return nil, err
	}
	result, err = tx.SQL.ExecContext(ctx, query, args...)
	_, restoreErr := tx.SQL.ExecContext(ctx, "SET innodb_lock_wait_timeout = @postrider_wait")
	return result, cmp.Or(explainHeld(err), restoreErr)
}

// ReadTexts runs a batch's INSERT on PostgreSQL, which returns the new ids.
func (tx impatient) ReadTexts(ctx context.Context, insert string, args ...any) ([]string, error) {
	ids, err := readTexts(tx.SQL.QueryContext(ctx, fmt.Sprintf(insertWithin, insert), args...))
	return ids, explainHeld(err)
}

func explainHeld(err error) error {
	if failure.LockTimeout(err) {
		return fmt.Errorf("another member's open transaction holds its inbox row: %w", err)
	}
	return err
}
