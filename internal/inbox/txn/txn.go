// Package txn runs one attempt as one transaction, and returns the facts from which package failure decides. It also
// limits how many run at once (pool.go), and ends those whose connection is dead (watchdog.go). It knows no events.
//
// # Invariants
//
//  1. Abort never interrupts a COMMIT. PostgreSQL would stop waiting for its standby and commit on the primary alone.
//  2. The watchdog interrupts a handler or a COMMIT only on evidence that its transaction is gone.
//  3. A COMMIT that was interrupted has failed, whatever the driver returns.
//  4. A wait for a full pool is reported as that, and never as a fault of the database or of the event.
//
// One worker owns a Tx. Only Abort and the watchdog touch it from other goroutines, under its mutex.
package txn

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
)

// Tx is one attempt's transaction. It begins with its first statement, which saves a round trip with some drivers.
type Tx struct {
	SQL      *sql.Tx // It is nil until the transaction has begun.
	LockWait int     // It is the session's innodb_lock_wait_timeout.

	pool   *Pool
	conn   *sql.Conn // It is set on MySQL.
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu      sync.Mutex
	step    step
	aborted error
	defers  bool // See DeferAbort.
}

// step is a snapshot of a transaction's progress.
type step struct {
	phase          failure.Phase
	entered, began time.Time // When the phase began, and when the wait for a connection ended.
	open           bool      // The server has a transaction.
}

// Run calls f under the watchdog, and rolls back what f has not committed. subject may be nil if f only queries the pool.
func (p *Pool) Run(parent context.Context, subject Subject, f func(context.Context, *Tx) error) failure.Attempt {
	p.active.Add(1)
	defer p.active.Add(-1)
	defer p.ended.Store(true)
	t := &Tx{pool: p, step: step{entered: time.Now()}}
	// The context outlives the attempt, because a handler may have passed it on.
	t.ctx, t.cancel = context.WithCancelCause(context.WithoutCancel(parent))
	defer context.AfterFunc(parent, func() { t.Abort(context.Cause(parent)) })()
	watching, stop := context.WithCancel(context.Background())
	limit := p.StallAfter
	if subject == nil { // No handler is involved, however slow they may be.
		limit = ownTimeout
	}
	defer wait.AfterFunc(limit, func() { t.watch(watching, parent, subject, limit) })()
	defer stop()

	a := t.Outcome(f(t.ctx, t))
	if t.SQL != nil && a.Phase != failure.Commit {
		t.Enter(failure.Own)
		err := t.Rollback()
		a.Disconnected = err != nil && !errors.Is(err, sql.ErrTxDone)
	}
	if a.SuggestsFailover() {
		p.dropIdle(parent)
	}
	return a
}

// Outcome describes an error of the current phase. If the attempt was interrupted, the reason replaces the error.
func (t *Tx) Outcome(err error) failure.Attempt {
	if err != nil && t.ctx.Err() != nil {
		err = context.Cause(t.ctx)
	}
	return failure.Attempt{Dialect: t.pool.Dialect, Phase: t.step.phase, Err: err}
}

// Enter records the start of a phase.
func (t *Tx) Enter(phase failure.Phase) {
	t.mu.Lock()
	defer t.mu.Unlock()
	next := step{phase: phase, entered: time.Now(), began: t.step.began, open: t.SQL != nil || phase == failure.Commit}
	if t.step.phase == failure.Begin {
		next.began = next.entered
	}
	if next.open && !t.step.open {
		t.pool.share.begun.Add(1)
	}
	if t.step = next; t.aborted != nil { // The abort came during a pipeline, which has now failed.
		t.cancel(t.aborted)
	}
}

// Abort ends the attempt's context, unless a COMMIT is under way.
func (t *Tx) Abort(cause error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.aborted = cause; t.step.phase != failure.Commit && !t.defers {
		t.cancel(cause)
	}
}

// DeferAbort keeps Abort from separating a few short statements, until end is called.
func (t *Tx) DeferAbort() (end func()) {
	set := func(defers bool) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if t.defers = defers; !defers && t.aborted != nil {
			t.cancel(t.aborted)
		}
	}
	set(true)
	return func() { set(false) }
}

// Begin begins the transaction if that is still to do, and prepares for one of the consumer's own statements.
func (t *Tx) Begin(ctx context.Context) (err error) {
	switch {
	case t.SQL != nil:
	case t.pool.isMySQL():
		err = t.beginMySQL(t.lifetime(ctx))
	default:
		t.SQL, err = t.pool.DB.BeginTx(t.lifetime(ctx), t.pool.TxOptions)
	}
	if err != nil {
		return fmt.Errorf("begin transaction: %w", err)
	}
	t.Enter(failure.Own)
	return nil
}

// lifetime returns the context for BEGIN. A hook's context adds its span, but must not be able to end the transaction.
func (t *Tx) lifetime(ctx context.Context) context.Context {
	if ctx.Done() != t.ctx.Done() {
		return t.ctx
	}
	return ctx
}

// ExecContext runs one of the consumer's own statements.
func (t *Tx) ExecContext(ctx context.Context, query string, args ...any) (result sql.Result, err error) {
	if driver, ok := t.pool.DB.Driver().(consumerlink.Beginner); ok && t.SQL == nil && t.pool.TxOptions == nil {
		if t.SQL, result, err = driver.BeginExec(t.lifetime(ctx), t.pool.DB, query, args); err == nil {
			t.Enter(failure.Own)
		}
		return result, err
	}
	if err := t.Begin(ctx); err != nil {
		return nil, err
	}
	return t.SQL.ExecContext(ctx, query, args...)
}

// Commit commits the transaction, if it has begun.
func (t *Tx) Commit() error {
	if t.SQL == nil {
		return nil
	}
	t.Enter(failure.Commit)
	switch err := cmp.Or(t.end(t.SQL.Commit), t.ctx.Err()); {
	case err == nil:
		return nil
	case errors.Is(err, sql.ErrTxDone):
		return fmt.Errorf("the handler ended the transaction; leave commit and rollback to the consumer: %w", err)
	case failure.Aborted(err):
		return fmt.Errorf("a statement failed and the handler did not return its error: %w", err)
	default:
		return fmt.Errorf("commit transaction: %w", err)
	}
}

// Rollback rolls back a transaction that has begun.
func (t *Tx) Rollback() error { return t.end(t.SQL.Rollback) }

// end stops waiting when the context ends. MySQL's driver does not, so a silent server would keep the worker for ever.
func (t *Tx) end(statement func() error) error {
	if !t.pool.isMySQL() {
		return statement()
	}
	answer := make(chan error, 1)
	go func() {
		err := statement()
		if t.conn != nil {
			_ = t.conn.Close()
		}
		answer <- err
	}()
	select {
	case err := <-answer:
		return err
	case <-t.ctx.Done():
		return context.Cause(t.ctx)
	}
}
