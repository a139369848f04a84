package consumer

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/internal/failure"
	"github.com/postrider/postrider/outbox"
)

// MySQL can end a transaction while its handler goes on. It commits before TRUNCATE and other DDL, and rolls back after a
// deadlock. Each later statement then commits by itself, so neither COMMIT nor ROLLBACK does what the consumer expects.
// A savepoint shows that this has happened, and the fence shows which way it went.

// watchForEnd sets the savepoint before a transaction's first handler.
func (t *attempt) watchForEnd(ctx context.Context, b batch) error {
	if t.Dialect != outbox.MySQL && t.Dialect != outbox.MariaDB {
		return nil
	}
	i := slices.IndexFunc(b, t.remembers)
	if i < 0 || t.witness != nil || t.leavesRowsOpen.Load() {
		return nil
	}
	t.witness = b[i]
	return t.exec(ctx, "set savepoint", "SAVEPOINT postrider_handler")
}

// checkForEnd takes the handlers' result, and replaces it if a retry or a COMMIT would hide that only a part was applied.
// It bypasses t.tx, so that an error stays in the handler's phase.
func (t *attempt) checkForEnd(ctx context.Context, result error) error {
	if t.witness == nil || failure.RolledBack(result) {
		return result
	}
	_, err := t.tx.SQL.ExecContext(ctx, "RELEASE SAVEPOINT postrider_handler")
	if result == nil && errors.Is(err, driver.ErrBadConn) {
		t.suspectOpenRows()
	}
	if !failure.NoSavepoint(err) { // COMMIT or ROLLBACK will report a lost connection.
		return result
	}
	// Asking the fence can insert its row, which must not commit by itself.
	_, err = t.tx.SQL.ExecContext(ctx, "START TRANSACTION")
	committed := false
	if err == nil {
		committed, err = t.isApplied(ctx, t.tx.SQL, t.witness)
	}
	switch {
	case err != nil:
		result = fmt.Errorf("the transaction ended in the handler, and its outcome is unknown; repair the data: %w", errors.Join(result, err))
	case committed && result != nil:
		result = fmt.Errorf("the handler committed, as TRUNCATE and other DDL do, and then failed; "+
			"repair the data, and delete the event's inbox row before you replay it: %w", result)
	case !committed && result == nil:
		result = errors.New("the handler went on after a rollback, such as a deadlock's, so only its later statements took effect; " +
			"return database errors from the handler, and undo those statements before you replay the event")
	case committed:
		// The row can also be that of another member, which has applied the event after a deadlock that the handler hid.
		t.log(t.witness).Warn("the transaction ended in the handler, so the event was not applied atomically",
			"next", "keep TRUNCATE, other DDL and LOCK TABLES out of handlers, and return their database errors")
		return nil
	default:
		return result
	}
	result = Permanent(fmt.Errorf("the event may be partly applied: %w", result))
	for _, j := range t.jobs {
		if j.fresh || j == t.witness {
			j.partlyApplied, j.handlerFailed = result, true
		}
	}
	return result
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
