package consumer

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/consumerlink"
)

// handle works on a worker's batch. What it finishes is marked over; an item that is to come again has
// its time in due, and nothing behind it in its lane was touched.
func (c *Consumer) handle(batch []held) {
	h := &batch[0]
	if (len(batch) > 1 || len(h.items) > 1) && !c.together(batch) || len(batch) > 1 {
		// What is left goes back, to be handled side by side.
		for _, h := range batch {
			if i := slices.IndexFunc(h.items, func(it *item) bool { return !it.over }); i >= 0 {
				h.items[i].alone = true
			}
		}
		return
	}
	for _, it := range h.items {
		if it.over {
			continue
		}
		if h.stopped || h.p.goes() {
			break
		}
		c.one(h.p, it)
		h.stopped = !it.over
	}
}

// one handles an event in a transaction of its own.
func (c *Consumer) one(p *partition, it *item) {
	j := c.read(p, it)
	ctx, end := c.supervise(p.ctx, j)
	defer end()
	if l := it.letter; l != nil && l.class == ClassBehind && !l.sent && l.answer == nil {
		// The topic refuses it, and its key may have been released since.
		if at, err := c.standingOf(ctx, p, j); err == nil && at == clear {
			it.letter = nil
			c.solve(problemLetters(p.at))
		}
	}
	if it.letter != nil { // it has failed already and is on its way out
		c.giveUp(p, j, it.letter)
		return
	}
	began := time.Now()
	var fresh bool
	err := c.observed(ctx, j, func(ctx context.Context) (err error) {
		fresh, err = c.attempt(ctx, p, j)
		return err
	})
	if cause := context.Cause(ctx); err != nil && errors.Is(cause, errTransactionLost) {
		err = trouble("apply event", cause)
	}
	c.conclude(p, j, fresh, err, time.Since(began))
}

// attempt applies an event once, in one transaction. A troubleError leaves the event without blame.
func (c *Consumer) attempt(ctx context.Context, p *partition, j *job) (fresh bool, err error) {
	if j.broken != nil && !j.drop {
		return false, j.broken
	}
	if err := c.dateCopy(ctx, j); err != nil {
		return false, err
	}
	switch at, err := c.standingOf(ctx, p, j); {
	case err != nil || at == parked:
		return false, err
	case at == behind:
		if err := c.checkHorizon(ctx, j); err != nil {
			return false, err
		}
		return false, &classed{class: ClassBehind, err: errors.New("an earlier event of its key is parked")}
	}
	if w, can := c.claim(j); can && !j.back && j.item.trouble == 0 {
		if _, err := c.inOneGo(ctx, w); err == nil {
			return true, nil
		}
	}
	tx := &transaction{o: &c.o, ctx: ctx}
	defer func() { _ = tx.Rollback() }()
	if fresh, err = c.apply(ctx, tx, j); err != nil {
		timedOut := errors.Is(err, errHandlerTimeout) && classOf(err) == ClassRetriable
		// pgx reports a bad connection, yet keeps it open, when the deadline ends between a statement's round trips.
		interrupted := timedOut && errors.Is(err, driver.ErrBadConn)
		if interrupted || tx.tx != nil && (timedOut || j.item.trouble < maxCuts && lostConnection(err)) && cutOff(ctx, tx.tx, err) {
			err = trouble("apply event", err)
		}
		return false, err
	}
	if err := tx.Commit(); err != nil {
		return false, atCommit(err)
	}
	c.repeats.Store(!fresh)
	return fresh, nil
}

// apply does within a transaction what there is to do about an event.
func (c *Consumer) apply(ctx context.Context, tx *transaction, j *job) (fresh bool, err error) {
	if j.back {
		if err := tx.begin(); err != nil {
			return false, err
		}
		if j.releases {
			return false, c.release(ctx, tx.tx, j)
		}
		if err := c.unpark(ctx, tx.tx, j); err != nil {
			return false, err
		}
		if j.drop {
			return false, c.forgo(ctx, tx.tx, j)
		}
	}
	return c.guarded(ctx, tx, j)
}

// guarded runs the handler behind the fence.
func (c *Consumer) guarded(ctx context.Context, tx *transaction, j *job) (fresh bool, err error) {
	var failure error
	handle := func(ctx context.Context) error {
		j.item.unapplied = true
		if failure = tx.begin(); failure == nil {
			failure = c.call(ctx, tx.tx, j.event)
		}
		return failure
	}
	if j.pass() {
		return true, handle(ctx)
	}
	in, err := tx.of(c.fence)
	if err != nil {
		return false, err
	}
	fresh, err = c.fence.Apply(ctx, in, j.record, handle)
	if err == nil || inbox.Refused(err) || failure != nil && errors.Is(err, failure) {
		return fresh, err
	}
	return false, trouble("deduplicate event", err)
}

// call runs the handler for one event.
func (c *Consumer) call(ctx context.Context, tx *sql.Tx, e Event) error {
	handler := c.o.Handler
	switch {
	case c.o.BatchHandler != nil:
		handler = c.o.BatchHandler.single
	case c.o.StatementHandler != nil:
		handler = c.o.StatementHandler.each
	}
	return c.guard(ctx, e, func(ctx context.Context) error { return handler(ctx, tx, e) })
}

var errHandlerTimeout = errors.New("handler ran longer than Options.HandlerTimeout")

// guard runs a handler within its time; e is the event, or the first of them. A panic becomes an error that has its stack.
func (c *Consumer) guard(ctx context.Context, e Event, handle func(context.Context) error) (err error) {
	if c.o.HandlerTimeout > 0 {
		var cancel context.CancelFunc
		cause := fmt.Errorf("%w (%s): %w", errHandlerTimeout, c.o.HandlerTimeout, context.DeadlineExceeded)
		ctx, cancel = context.WithTimeoutCause(ctx, c.o.HandlerTimeout, cause)
		defer cancel()
	}
	defer remind(c.o.SlowHandler, func() {
		c.log(e).Warn("slow handler; other keys in its partition continue, but a rebalance would wait for it",
			"after", c.o.SlowHandler, "rebalance_waits", c.o.RevokeTimeout, "setting", "Options.SlowHandler, RevokeTimeout, HandlerTimeout")
	})()
	defer func() {
		if caught := recover(); caught != nil {
			err = &classed{class: ClassPanic, err: fmt.Errorf("handler panicked: %v", caught), stack: string(debug.Stack())}
		}
	}()
	nextPhase(ctx)
	defer nextPhase(ctx)
	err = handle(ctx)
	if err != nil && ctx.Err() != nil {
		err = fmt.Errorf("%w: %w", context.Cause(ctx), err)
	}
	return err
}

// remind has a line written when a time has passed before end is called. A line that has begun is over when end returns, so
// that a consumer that has ended writes none: its logger may have ended too, as that of a test.
func remind(after time.Duration, line func()) (end func()) {
	written := make(chan struct{})
	timer := time.AfterFunc(after, func() {
		defer close(written)
		line()
	})
	return func() {
		if !timer.Stop() {
			<-written
		}
	}
}

// conclude decides what becomes of an event after an attempt.
func (c *Consumer) conclude(p *partition, j *job, fresh bool, err error, took time.Duration) {
	it := j.item
	var t *troubleError
	var setup *consumerlink.SetupError
	var later *laterError
	switch {
	case err == nil:
		it.over = true
		result := ResultDuplicate
		if fresh {
			result = ResultOK
		}
		c.o.Hooks.handled(c.o.Group, j.event.Topic, result, took)
		c.stopWaiting(p, it)
		switch failed := j.past + it.attempt; {
		case j.releases:
			c.log(j.event).Info("key released: earlier events whose records are gone were given up")
		case j.drop:
			c.log(j.event).Info("event discarded by an operator")
		case fresh && p.source.kind == replay:
			c.logAttempt(p, j, failed+1).Info("replayed event handled")
		case fresh && failed > 0:
			c.logAttempt(p, j, failed+1).Info("event handled after retries")
		}
	case classOf(err) == ClassBehind && time.Now().Before(it.behind):
		it.due = it.behind
	case classOf(err) == ClassBehind && p.source.kind == origin && c.replaying(p.ctx):
		it.due = time.Now().Add(replayCheck)
	case p.ctx.Err() != nil: // the partition goes, or the consumer stops: whoever has it next begins again
	case errors.As(err, &setup):
		it.due = time.Now().Add(longestPause)
		c.fail(fmt.Errorf("configure consumer %q: %w", c.o.Group, setup))
	case errors.As(err, &later) && !errors.As(err, &t) && classOf(err) == ClassRetriable:
		c.stopWaiting(p, it)
		it.due, it.alone = time.Now().Add(later.delay), true
		c.o.Hooks.handled(c.o.Group, j.event.Topic, ResultRetry, took)
		c.log(j.event).Debug("handler asked for a later attempt", "after", later.delay, "reason", later.err)
	case errors.As(err, &t) || c.databaseTrouble(p.ctx, err):
		it.trouble++
		c.o.Hooks.handled(c.o.Group, j.event.Topic, ResultRetry, took)
		if c.startWaiting(p, it, fmt.Errorf("cannot apply events to the database: %w", err)) {
			c.log(j.event).Error("database error; retrying the event until it succeeds", "error", err)
		}
		it.due = time.Now().Add(c.o.Retry.pause(it.trouble))
	default:
		c.failed(p, j, err, took)
	}
}
