package consumer

import (
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/kafka"
)

const problemDatabase = "database"

func problemHeld(topic string) string { return "held " + topic }

// conclude acts on the result of an attempt at one event.
func (a *applier) conclude(d *delivery, result failure.Attempt, took time.Duration) {
	if result.Err == nil {
		a.succeed(d, took)
		return
	}
	if d.queued.Solo = true; d.from.Ctx.Err() != nil { // The partition's next owner starts again.
		return
	}
	var action failure.Action
	if action, d.history = failure.Decide(result, d.history, time.Now(), a.TimeoutGrace); action != failure.Wait && action != failure.Grace {
		d.waits = 0
		d.waiting.Release()
	}
	if result = result.Reduced(d.decrypted); action != failure.Requeue && classOf(result.Err) != ClassBehind {
		d.tried++
	}
	switch action {
	case failure.Requeue: // The pool's monitor reports it.
	case failure.Stop:
		d.queued.Due = time.Now().Add(time.Hour)
		a.member.Fail(fmt.Errorf("configure consumer %q: %w", a.Group, result.Err))
	case failure.Delay:
		var request *failure.RetryAfter
		errors.As(result.Err, &request)
		a.retryIn(d, request.Delay, took)
		a.logDelay(d, request)
	case failure.Wait, failure.Grace:
		d.waits++
		a.retryIn(d, a.backoff.Pause(d.waits), took)
		name, plan := problemDatabase, "retrying without using an attempt"
		if result.Phase == failure.Handler || result.Phase == failure.Commit { // A lock or a privilege may affect only this event.
			name = "database or event"
		}
		if action == failure.Grace && a.TimeoutGrace > 0 {
			plan += " until " + d.history.GraceSince.Add(a.TimeoutGrace).UTC().Format(time.RFC3339) + " (Options.TimeoutGrace)"
		}
		if a.health.ReportWait(d.from.Ctx, &d.waiting, name, fmt.Errorf("cannot apply %s, %s: %w", d, plan, result.Err)) {
			a.log(d).Error("database error; the event waits", "next", plan, "error", result.Err)
		}
	case failure.Fail:
		a.fail(d, result.Err, took)
	}
	if d.copy == nil { // Otherwise forward has explained it.
		d.explainWait(waitKind(action, result.Err), result.Err)
	}
}

func (a *applier) succeed(d *delivery, took time.Duration) {
	a.applied.Store(true)
	result := ResultDuplicate
	if d.finish(); d.fresh {
		result = ResultOK
	}
	a.Hooks.Handled(a.Group, d.event.Topic, result, took)
	switch {
	case d.release:
		a.log(d).Info("key released: earlier events whose records are gone were given up")
	case d.discard:
		a.log(d).Info("event discarded by an operator")
	case d.skippedType != "":
		a.reportSkip(d)
	case d.fresh && d.from.At.Topic == a.replayTopic() && !d.backfilled:
		a.logAttempt(d, d.event.Attempt).Info("replayed event handled")
	case d.fresh && d.event.Attempt > 1:
		a.logAttempt(d, d.event.Attempt).Info("event handled after retries")
	}
}

// fail uses one of an event's attempts, and then retries it in place, holds it or forwards it to another topic.
func (a *applier) fail(d *delivery, err error, took time.Duration) {
	class, now := classOf(err), time.Now()
	switch {
	case class != ClassBehind: // An event behind a parked one was not tried.
		d.failures++
	case errors.Is(err, errAwaitsOriginal):
		if d.queued.Due = now.Add(kafka.OriginalCheck); !d.awaited {
			a.log(d).Info("a replay waits until this database has read as far as its original, so that it overtakes no event of its key")
		}
		d.awaited = true
		return
	case now.Before(d.followUntil):
		d.queued.Due = d.followUntil
		return
	case !a.isOwnTopic(d.from.At.Topic) && a.member.Replaying(d.from.Ctx):
		d.queued.Due = time.Now().Add(kafka.ReplayCheck)
		return
	}
	if d.firstFailure.IsZero() {
		d.firstFailure = now
	}
	log := a.logAttempt(d, d.event.Attempt)
	if c := new(failure.Classified); class == ClassPanic && errors.As(err, &c) && d.event.Attempt == 1 && !d.decrypted { // A stack shows arguments.
		log.Error("handler panicked", "error", err, "stack", c.Stack)
	}
	hold := func() bool {
		return a.health.ReportWait(d.from.Ctx, &d.held, problemHeld(d.from.At.Topic),
			fmt.Errorf("%s is held after %d attempts (%s): %w; later events of its key are blocked", d, d.event.Attempt, class, err))
	}
	switch {
	case !IsPermanent(err) && d.failures < a.Retry.Attempts:
		a.retryIn(d, a.backoff.Delay(d.failures), took)
		log.Warn("event failed; retrying", "error", err)
		if d.queued.Due.Sub(d.firstFailure) > a.pool.StallAfter {
			hold()
		}
	case a.holds():
		a.retryIn(d, a.backoff.Delay(d.failures), took)
		if hold() || d.failures == a.Retry.Attempts {
			log.Error("event failed and is held; its key is blocked", "class", class, "error", err)
		}
	default:
		d.copy = a.newCopy(d, err, took)
		a.forward(d)
	}
}

func (a *applier) retryIn(d *delivery, delay, took time.Duration) {
	d.queued.Due = time.Now().Add(delay)
	a.Hooks.Handled(a.Group, d.event.Topic, ResultRetry, took)
}

func (d *delivery) finish() {
	d.queued.Done = true
	d.waiting.Release()
	d.held.Release()
}

// log returns a logger that identifies an event without any of its content.
func (a *applier) log(d *delivery) *slog.Logger {
	e, traceID := &d.event, ""
	if parts := strings.Split(string(e.Header("traceparent")), "-"); len(parts) >= 4 && len(parts[1]) == 32 {
		traceID = parts[1]
	}
	var about []any
	for _, field := range [][2]string{{"event_id", e.ID}, {"event_type", e.Type}, {"aggregate_id", e.AggregateID}, {"trace_id", traceID}} {
		if field[1] != "" {
			about = append(about, field[0], field[1])
		}
	}
	return a.Logger.With(append(about, "topic", e.Topic, "partition", e.Partition, "offset", e.Offset)...)
}

// logAttempt adds the attempt's number and, for a copy, the topic that it was read from.
func (a *applier) logAttempt(d *delivery, n int) *slog.Logger {
	log := a.log(d).With("attempt", n, "retry_count", d.past+d.failures)
	if a.isOwnTopic(d.from.At.Topic) {
		log = log.With("from", d.from.At.Topic)
	}
	return log
}
