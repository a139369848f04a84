package consumer

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/inbox/parked"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
)

// applier turns the member's records into transactions (attempt.go), and acts on how they end (outcome.go).
//
// # Invariants
//
//  1. A delivery is done only after a confirmed COMMIT, or once its copy is both in another topic and in the parked table.
//  2. Only an attempt with one event can count against that event. A batch that fails is split instead.
//  3. failure.Decide alone says what an error means.
//  4. After a COMMIT with an unknown outcome, finding the inbox row is not enough: that transaction must write too.
type applier struct {
	*Options
	member  *kafka.Member
	pool    *txn.Pool
	health  health.Board
	backoff backlog.Backoff
	parked  *parked.Table
	skipped skippedTypes

	positions positions

	parkedByTopic sync.Map // Its values are *backlog.ParkedKeys.
	parkedOrder   backlog.ParkedOrder
	duplicates    atomic.Bool // The last transaction met a duplicate, so a pipeline would probably fail.

	leavesRowsOpen atomic.Bool // A handler does, which rules out the check in ended.go.

	applied      atomic.Bool // An event has committed since the monitor last checked the database.
	databaseDown atomic.Bool // That check has failed.
}

func newApplier(o *Options) *applier {
	a := &applier{Options: o, positions: newPositions(o), backoff: o.Retry.backoff()}
	a.pool = txn.NewPool(txn.Config{DB: o.DB, Dialect: o.Dialect, TxOptions: o.TxOptions, MaxConcurrency: o.MaxConcurrency,
		StallAfter: max(o.SlowHandler, health.MinStall), Health: &a.health, Log: o.Logger})
	a.parked = a.newParkedTable()
	a.pool.Opening = a.opening()
	return a
}

func (a *applier) Acquire(stop <-chan struct{}) (release func()) { return a.pool.Acquire(stop) }

// Admit keeps copies out of batches, unless they are a backfill's, and delays those of a retry topic.
func (a *applier) Admit(it *backlog.Delivery) {
	if a.isOwnTopic(it.Record.Topic) {
		it.Solo, it.Origin = !isBackfilled(it.Record), originOf(it.Record)
		if !it.Solo {
			it.State = &tries{fetched: time.Now()}
		}
	}
	if stage := a.retryStage(it.Record.Topic); stage >= 0 {
		// The record's timestamp may be from a clock that is ahead, so the wait is never longer than the delay.
		due := time.Now().Add(a.RetryTopics[stage].Delay - max(0, time.Since(it.Record.Timestamp)))
		if follows(it.Record) { // It has not failed itself, so it can run as soon as its key is free.
			it.State = &tries{followUntil: due}
		} else {
			it.Due = due
			a.read(nil, it).explainWait(string(ClassRetriable), nil)
		}
	}
}

// Apply makes one attempt at the events that can share it. The others go back to their queues.
func (a *applier) Apply(runs []kafka.Run) {
	var b batch
	var free map[[2]string]bool
	several := len(runs) > 1 || len(runs[0].Deliveries) > 1
	if several {
		free = a.freeKeys(runs)
	}
	for _, r := range runs {
		for _, it := range r.Deliveries {
			d := a.read(r.From, it)
			d.doubts = r.Doubts
			if several && (d.invalid != nil || a.isForeign(d) || a.mayBeParked(d) && !free[d.parkedKey()]) {
				it.Solo = true
				break
			}
			b = append(b, d)
		}
	}
	began := time.Now()
	switch {
	case len(b) == 0:
	case len(b) > 1:
		a.concludeBatch(b, a.attempt(b, len(runs) > 1), time.Since(began)/time.Duration(len(b)))
	case b[0].copy != nil && !a.withdrawCopy(b[0]):
		if !a.delayCopy(b[0]) {
			a.forward(b[0])
		}
	default:
		a.conclude(b[0], a.attempt(b, false), time.Since(began))
	}
}

// concludeBatch finishes the events that have committed. If one event has failed the batch, the others may share a
// transaction again, but in three failed batches at most. Otherwise each gets its own.
func (a *applier) concludeBatch(b batch, result failure.Attempt, took time.Duration) {
	var action failure.Action
	if result.Err != nil {
		action, _ = failure.Decide(result, failure.History{}, time.Now(), a.TimeoutGrace)
		a.Logger.Debug("batch failed; splitting it", "events", len(b), "error", b.reduce(result.Err))
	}
	oneFailed := (action == failure.Fail || action == failure.Delay) && slices.ContainsFunc(b, func(d *delivery) bool { return d.handlerFailed })
	for _, d := range b {
		switch {
		case d.committed:
			a.succeed(d, took)
		case d.handlerFailed && action == failure.Delay:
			a.conclude(d, result, took)
		case action != failure.Requeue:
			d.rollbacks++
			d.queued.Solo = !oneFailed || d.handlerFailed || d.rollbacks >= 3
		case a.health.Count(health.Pool) > 0: // A pool that is merely busy is not worth a report.
			d.explainWait(waitKind(action, result.Err), result.Err)
		}
	}
}

// retryStage returns a topic's index in RetryTopics, or -1.
func (o *Options) retryStage(topic string) int {
	return slices.IndexFunc(o.RetryTopics, func(r RetryTopic) bool { return r.Topic == topic })
}

// isOwnTopic reports whether a topic holds copies: it is one of the group's retry topics, or its replay topic.
func (o *Options) isOwnTopic(topic string) bool {
	return topic == o.replayTopic() || o.retryStage(topic) >= 0
}
