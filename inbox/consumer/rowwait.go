package consumer

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/outbox"
)

// A member that freezes or loses its host keeps its open transactions, and so the rows of the events that it was handling.
// The server ends our wait for such a row after a second, which frees the worker and leaves no session behind. Handlers keep
// the session's own lock timeout.

// mayBeHeld reports whether an earlier owner of the partition, or an earlier attempt, can have the row of one of the events.
func (b batch) mayBeHeld() bool {
	return slices.ContainsFunc(b, func(d *delivery) bool {
		return d.wasParked || d.tried > 0 || d.rollbacks > 0 || d.from.Inherited(d.queued.Record.Offset)
	})
}

// rows returns the transaction for the statements that take the events' rows.
func (t *attempt) rows() outbox.Tx {
	tx := rowTx{t.tx, t, t.Dialect != outbox.SQLite && t.deliveries.mayBeHeld(), t.serverCheck()}
	if !tx.bounded && tx.check == "" {
		return t.tx
	}
	return tx
}

// rowTx adds to each INSERT a bound on its lock wait, or the check of the server, or both.
type rowTx struct {
	*txn.Tx
	of      *attempt
	bounded bool
	check   string
}

// insertWithin lowers the timeout, runs the INSERT when its rows are first needed, restores the timeout, and yields those rows.
const insertWithin = `WITH taken (id) AS (%s),
	old AS (SELECT current_setting('lock_timeout') AS setting, set_config('lock_timeout', '1s', true))
	SELECT unnest(ids) FROM (SELECT ARRAY(SELECT id FROM taken WHERE setting IS NOT NULL) AS ids,
	set_config('lock_timeout', setting, true) FROM old OFFSET 0) AS done`

// amendInsert takes an INSERT that returns nothing. It adds the check, and the bound where that takes no further statement.
func amendInsert(d outbox.Dialect, insert string, bounded bool, check string) string {
	switch {
	case bounded && d == outbox.Postgres:
		return fmt.Sprintf(insertWithin, insert+" RETURNING "+cmp.Or(check, "1"))
	case bounded && d == outbox.MariaDB:
		return "SET STATEMENT innodb_lock_wait_timeout = 1 FOR " + insert
	case check != "":
		return insert + " RETURNING " + check
	}
	return insert
}

func (tx rowTx) ExecContext(ctx context.Context, query string, args ...any) (result sql.Result, err error) {
	if !strings.HasPrefix(query, "INSERT ") {
		return tx.Tx.ExecContext(ctx, query, args...)
	} else if d := tx.of.Dialect; d != outbox.MySQL {
		if result, err = tx.Tx.ExecContext(ctx, amendInsert(d, query, tx.bounded, tx.check), args...); err != nil {
			return nil, tx.explain(err)
		}
		inserted, _ := result.RowsAffected()
		tx.of.serverChecked = tx.of.serverChecked || inserted > 0
		return result, nil
	}
	if err := tx.Begin(ctx); err != nil {
		return nil, err
	}
	defer tx.DeferAbort()() // The connection would otherwise go back to the pool with our timeout.
	if _, err := tx.SQL.ExecContext(ctx, "SET SESSION innodb_lock_wait_timeout = 1"); err != nil {
		return nil, err
	}
	result, err = tx.SQL.ExecContext(ctx, query, args...)
	_, restoreErr := tx.SQL.ExecContext(ctx, "SET SESSION innodb_lock_wait_timeout = "+strconv.Itoa(tx.LockWait))
	return result, cmp.Or(tx.explain(err), restoreErr)
}

// ReadTexts runs a batch's INSERT on PostgreSQL, which returns the new ids.
func (tx rowTx) ReadTexts(ctx context.Context, insert string, args ...any) ([]string, error) {
	if tx.check != "" {
		insert += ", " + tx.check
	}
	if tx.bounded {
		insert = fmt.Sprintf(insertWithin, insert)
	}
	ids, err := txn.Texts(tx.SQL.QueryContext(ctx, insert, args...)) //nolint:rowserrcheck // Texts checks it.
	tx.of.serverChecked = tx.of.serverChecked || len(ids) > 0
	return ids, tx.explain(err)
}

func (tx rowTx) explain(err error) error {
	if tx.bounded && failure.LockTimeout(err) {
		return fmt.Errorf("another member's open transaction holds its inbox row: %w", err)
	}
	return explainCheck(err)
}
