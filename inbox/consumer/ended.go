package consumer

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/outbox"
)

// A transaction can end while its handler goes on. The handler may commit it or roll it back, and MySQL commits before DDL
// and rolls back after a deadlock. Each later statement then commits by itself, so neither COMMIT nor ROLLBACK does what the
// consumer expects. A probe after the handler shows that this has happened, and the fence shows which way it went.

// watchForEnd prepares the probe before a handler.
func (t *attempt) watchForEnd(ctx context.Context, b batch) error {
	if err := t.mark(ctx, b); err != nil {
		return err
	}
	i := slices.IndexFunc(b, t.remembers)
	if i < 0 || t.witness != nil || t.leavesRowsOpen.Load() {
		return nil
	}
	if t.Dialect != outbox.Postgres { // If this fails, the probe would take the missing savepoint for an ended transaction.
		if err := t.exec(ctx, "set savepoint", "SAVEPOINT postrider_handler"); err != nil {
			return err
		}
	}
	t.witness = b[i]
	return nil
}

// probe reports whether the transaction has ended. It bypasses t.tx, so that an error stays in the handler's phase.
func (t *attempt) probe(ctx context.Context, succeeded bool) (ended bool, err error) {
	switch {
	case t.Dialect == outbox.Postgres:
		_, err = t.tx.SQL.ExecContext(ctx, consumerlink.Probe)
	case succeeded && len(t.marked) > 0:
		ended, err = t.unmark(ctx)
	default:
		_, err = t.tx.SQL.ExecContext(ctx, "RELEASE SAVEPOINT postrider_handler")
	}
	return ended || failure.NoTransaction(err) || errors.Is(err, sql.ErrTxDone) && ctx.Err() == nil, err
}

// checkForEnd takes the handlers' result, and replaces it if a retry or a COMMIT would hide that only a part was applied.
func (t *attempt) checkForEnd(ctx context.Context, result error) error {
	if t.witness == nil || failure.RolledBack(result) {
		return result
	}
	ended, err := t.probe(ctx, result == nil)
	switch {
	case ended:
		return t.afterEnd(ctx, result, errors.Is(err, sql.ErrTxDone))
	case result != nil || err == nil:
		return result
	case failure.Aborted(err): // Some drivers would report its COMMIT as a success.
		return fmt.Errorf("a statement failed and the handler did not return its error: %w", err)
	case errors.Is(err, driver.ErrBadConn) && t.Dialect != outbox.Postgres:
		t.suspectOpenRows()
	}
	if len(t.marked) > 0 { // A marker must not commit.
		return fmt.Errorf("remove the event's marker from %s: %w", t.ParkedTable, err)
	}
	return nil // COMMIT will report a lost connection.
}

// afterEnd judges an attempt whose transaction has ended. If closed, the handler used Commit or Rollback, after which none
// of its statements can have run.
func (t *attempt) afterEnd(ctx context.Context, result error, closed bool) error {
	committed, err := t.hasCommitted(ctx, closed)
	switch shown := t.deliveries.reduce(result); {
	case err != nil:
		result = fmt.Errorf("the transaction ended in the handler, and its outcome is unknown; repair the data: %w", errors.Join(shown, err))
	case committed && result != nil:
		result = fmt.Errorf("the handler committed, as Commit and MySQL's DDL do, and then failed; "+
			"repair the data, and delete the event's inbox row before you replay it: %w", shown)
	case closed || result != nil: // Without an error, COMMIT fails.
		return result
	case !committed:
		result = errors.New("the handler went on after a rollback, such as a deadlock's, so only its later statements took effect; " +
			"return database errors from the handler, and undo those statements before you replay the event")
	default:
		// The row can also be that of another member, which has applied the event after a deadlock that the handler hid.
		t.log(t.witness).Warn("the transaction ended in the handler, so the event was not applied atomically",
			"next", "keep COMMIT, and MySQL's DDL and LOCK TABLES, out of handlers, and return their database errors")
		return nil
	}
	result = partlyApplied(result)
	for _, d := range t.deliveries {
		if d.fresh || d == t.witness {
			d.partlyApplied, d.handlerFailed = result, true
		}
	}
	return result
}

func partlyApplied(cause error) error {
	return Permanent(failure.Public(fmt.Errorf("the event may be partly applied: %w", cause)))
}

// hasCommitted asks the fence in a new transaction, because that can insert a row, which must not commit by itself.
func (t *attempt) hasCommitted(ctx context.Context, closed bool) (_ bool, err error) {
	tx := t.tx.SQL
	if closed {
		_ = t.tx.Rollback() // This frees its connection, which may be the pool's only one.
		if tx, err = t.DB.BeginTx(ctx, nil); err == nil {
			defer func() { _ = tx.Rollback() }()
		}
	} else {
		_, err = tx.ExecContext(ctx, "BEGIN")
	}
	if err != nil {
		return false, err
	}
	return t.isApplied(ctx, tx, t.witness)
}

// suspectOpenRows keeps a handler working that does not close its last rows. COMMIT would close them, but the driver drops
// the connection for any other statement. The first time, the connection may simply have been lost.
func (t *attempt) suspectOpenRows() {
	if t.witness.droppedCheck && !t.leavesRowsOpen.Swap(true) {
		t.log(t.witness).Warn("a handler seems to leave its rows open, so a transaction that ends in a handler is no longer noticed",
			"next", "close every sql.Rows before the handler returns")
	}
	t.witness.droppedCheck = true
}
