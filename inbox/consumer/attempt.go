package consumer

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/followup"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/internal/inbox/parked"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/outbox"
)

// attempt is one try at one or more events, in one transaction. Only a pipeline may use one for each.
type attempt struct {
	*applier
	tx         *txn.Tx
	deliveries batch
	limit      time.Duration // How long one event may hold up other keys, or zero if there are none.
	slow       *time.Timer   // It enforces the limit.

	handled bool            // A handler has begun, and may be what has broken the connection.
	witness *delivery       // The fence's record of this event shows whether the transaction has committed.
	marked  []parked.Marker // See unfinished.go.

	serverChecked bool // See server.go.
}

// attempt applies events, and marks the deliveries that it has committed.
func (a *applier) attempt(b batch, severalKeys bool) failure.Attempt {
	t := &attempt{applier: a, deliveries: b}
	result := a.pool.Run(b[0].from.Ctx, rowLocks{a, b}, func(ctx context.Context, tx *txn.Tx) error {
		t.tx = tx
		if len(b) == 1 { // The span of a single event covers its whole transaction.
			return a.Hooks.observe(ctx, b, t.run)
		}
		for i, d := range b[1:] {
			if d.from != b[i].from {
				defer context.AfterFunc(d.from.Ctx, func() { tx.Abort(context.Canceled) })()
			}
		}
		if severalKeys && a.BatchHandler == nil { // A BatchHandler's time belongs to no single event.
			t.limit = a.pool.StallAfter / 6
			t.slow = time.AfterFunc(t.limit, func() { tx.Abort(failure.ErrHeldUp) })
			defer t.slow.Stop()
		}
		return t.run(ctx)
	})
	if result.Err != nil && !t.handled && !errors.Is(result.Err, errNoPipeline) { // That one has not asked the database.
		a.noticeOutage(b[0].from.Ctx, result)
	}
	return result
}

func (t *attempt) run(ctx context.Context) error {
	if err := t.findBareIDs(ctx, t.deliveries); err != nil {
		return err
	}
	if len(t.deliveries) == 1 {
		if err := t.deliveries[0].partlyApplied; err != nil {
			return err
		}
		if parked, err := t.checkParking(ctx, t.deliveries[0]); parked || err != nil {
			return err
		}
	}
	// A pipeline's error names neither the event nor the step, so the same work is then repeated statement by statement.
	err := t.pipeline(ctx)
	if err == nil || errors.As(err, new(*failure.RetryAfter)) || len(t.deliveries) > t.Batch {
		return err
	}
	if err := t.checkForEnd(ctx, t.apply(ctx)); err != nil {
		return err
	}
	if err := t.confirm(ctx); err != nil {
		return err
	}
	if err := t.tx.Commit(); err != nil {
		t.record(0, err)
		return err
	}
	t.record(len(t.deliveries), nil)
	t.duplicates.Store(slices.ContainsFunc(t.deliveries, func(d *delivery) bool { return !d.fresh }))
	return t.findUnfinished(ctx)
}

// record marks the first deliveries as committed. If err leaves the outcome of the others unknown, they are in doubt.
func (t *attempt) record(committed int, err error) {
	unknown := err != nil && t.tx.Outcome(err).MayHaveCommitted()
	for i, d := range t.deliveries {
		d.committed, d.inDoubt = i < committed, d.inDoubt || unknown
	}
}

// apply deduplicates the events, and runs the handler for those that are new.
func (t *attempt) apply(ctx context.Context) error {
	if d := t.deliveries[0]; d.wasParked {
		if err := t.unpark(ctx, d); err != nil || d.discard || d.release {
			return err
		}
	}
	if len(t.deliveries) == 1 {
		return t.applyOne(ctx, t.deliveries)
	}
	if err := t.tx.Begin(ctx); err != nil {
		return err
	}
	todo, perCall, step := t.deliveries, 1, t.applyOne
	if taker, ok := t.Fence.(inbox.Taker); ok { // One statement deduplicates them all.
		var tx outbox.Tx = t.tx.SQL
		if amended, ok := t.rows().(rowTx); ok && slices.ContainsFunc(t.deliveries, t.usesInbox) {
			tx = amended
		}
		fresh, err := taker.Take(ctx, tx, t.deliveries.records())
		if err != nil {
			return fmt.Errorf("deduplicate events: %w", err)
		}
		if todo, step = t.deliveries.keepFresh(fresh), t.handle; t.BatchHandler != nil {
			perCall = t.Batch
		}
	}
	for b := range slices.Chunk(todo, perCall) {
		if t.slow != nil {
			t.slow.Reset(t.limit)
		}
		if err := t.Hooks.observe(ctx, b, func(ctx context.Context) error { return step(ctx, b) }); err != nil {
			return err
		}
	}
	return nil
}

// applyOne lets the fence decide whether the handler runs for a single event.
func (t *attempt) applyOne(ctx context.Context, one batch) (err error) {
	d := one[0]
	if d.fresh = !d.hasID(); d.fresh {
		return t.handle(ctx, one)
	}
	var tx outbox.Tx = t.tx
	if _, businessKey := t.Fence.(*inbox.BusinessKey); t.remembers(d) {
		tx = t.rows()
	} else if !businessKey { // A user's own fence may expect a *sql.Tx.
		if err := t.tx.Begin(ctx); err != nil {
			return err
		}
		tx = t.tx.SQL
	}
	handled := false
	d.fresh, err = t.Fence.Apply(ctx, tx, d.record, func(ctx context.Context) error {
		d.unapplied, handled = true, true
		return t.handle(ctx, one)
	})
	// A fence may take the handler's error for a duplicate, or fail because of what the handler did to the transaction.
	if d.handlerFailed = handled && err != nil; d.handlerFailed {
		t.tx.Enter(failure.Handler)
	}
	return err
}

// handle calls whichever kind of handler the consumer has. Only a BatchHandler is given more than one event.
func (t *attempt) handle(ctx context.Context, b batch) error {
	if err := t.tx.Begin(ctx); err != nil {
		return err
	}
	if err := t.checkServer(ctx); err != nil {
		return err
	}
	if err := b.checkTrust(); err != nil {
		return err
	}
	if err := t.watchForEnd(ctx, b); err != nil {
		return err
	}
	t.handled = true
	t.tx.Enter(failure.Handler)
	err := t.guard(context.WithValue(ctx, batchKey{}, b), b[0], func(ctx context.Context) error {
		events, err := t.decrypted(b)
		switch {
		case err != nil:
			return err
		case t.BatchHandler != nil:
			return t.BatchHandler(ctx, t.tx.SQL, events)
		case t.StatementHandler != nil:
			return t.StatementHandler.execute(ctx, t.tx.SQL, events[0])
		case t.hasLastingID(b[0]):
			defer followup.Bind(t.tx.SQL, &followup.Cause{Group: t.Group, ID: b[0].event.ID})()
		}
		return t.Handler(ctx, t.tx.SQL, events[0])
	})
	// After an error the phase stays, so the error is the handler's whatever its type, and however a fence wraps it.
	if b[0].handlerFailed = err != nil && len(b) == 1; err == nil {
		t.tx.Enter(failure.Own)
	}
	return err
}

// hasLastingID reports whether the inbox has the event under its producer's id. Other ids can stand for several events.
func (a *applier) hasLastingID(d *delivery) bool {
	return a.usesInbox(d) && (a.ID.Missing != inbox.IDFromPosition || d.event.ID != positionID(d.record))
}

// guard runs the user's code under HandlerTimeout, and turns a panic into an error.
func (a *applier) guard(ctx context.Context, first *delivery, f func(context.Context) error) (err error) {
	if first.from.Suspects(first.queued.Record.Offset) {
		a.log(first).Info("handling one of the first events after a restart or takeover; if the process keeps dying, suspect it")
	}
	if a.HandlerTimeout > 0 {
		var cancel context.CancelFunc
		cause := fmt.Errorf("%w (%s): %w", failure.ErrHandlerTimeout, a.HandlerTimeout, context.DeadlineExceeded)
		ctx, cancel = context.WithTimeoutCause(ctx, a.HandlerTimeout, cause)
		defer cancel()
	}
	defer wait.AfterFunc(a.SlowHandler, func() {
		a.log(first).Warn("slow handler; its key waits for it, and so would a rebalance",
			"after", a.SlowHandler, "rebalance_waits", a.RevokeTimeout, "setting", "Options.SlowHandler, RevokeTimeout, HandlerTimeout")
	})()
	defer recoverInto(&err)
	if err = f(ctx); err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return err
}

func recoverInto(err *error) {
	if caught := recover(); caught != nil {
		*err = &failure.Classified{Class: string(ClassPanic), Err: fmt.Errorf("handler panicked: %v", caught), Stack: string(debug.Stack()),
			PanicType: fmt.Sprintf("%T", caught), PanicPlace: panicPlace()}
	}
}

// panicPlace is called by recoverInto, and returns the first line below the runtime's own.
func panicPlace() string {
	callers := make([]uintptr, 16)
	frames := runtime.CallersFrames(callers[:runtime.Callers(3, callers)])
	for {
		if frame, more := frames.Next(); !more || !strings.HasPrefix(frame.Function, "runtime.") {
			return fmt.Sprint(frame.File, ":", frame.Line)
		}
	}
}

// confirm makes a transaction write if it has found the inbox row of an event that is in doubt. That row may exist only on
// the primary, and PostgreSQL waits for its standby only in a transaction that wrote. An INSERT that violates the key is such
// a write, needs no other privilege, and leaves nothing behind. The other fences write for every duplicate anyway.
func (t *attempt) confirm(ctx context.Context) error {
	i := slices.IndexFunc(t.deliveries, func(d *delivery) bool { return d.inDoubt && !d.fresh })
	fence, ok := t.Fence.(claimer)
	if i < 0 || !ok || t.Dialect != outbox.Postgres {
		return nil
	}
	return t.undone(ctx, func() (err error) {
		if claim := fence.Claim(t.deliveries[i : i+1].records()); len(claim) > 0 {
			if _, err = t.tx.ExecContext(ctx, claim[0].Query, claim[0].Args...); failure.HasSQLState(err, "23505") {
				return nil
			}
		}
		return err
	})
}

// undone runs statements for their result, and then rolls them back.
func (t *attempt) undone(ctx context.Context, f func() error) error {
	if err := t.exec(ctx, "set savepoint", "SAVEPOINT postrider_event"); err != nil {
		return err
	}
	if err := f(); err != nil {
		return fmt.Errorf("check whether the event was applied: %w", err)
	}
	return t.exec(ctx, "roll back to savepoint", "ROLLBACK TO SAVEPOINT postrider_event")
}

func (t *attempt) exec(ctx context.Context, purpose, query string, args ...any) error {
	if _, err := t.tx.ExecContext(ctx, query, args...); err != nil {
		return fmt.Errorf("%s: %w", purpose, err)
	}
	return nil
}
