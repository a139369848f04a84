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
func (a *applier) conclude(j *job, result failure.Attempt, took time.Duration) {
	if result.Err == nil {
		a.succeed(j, took)
		return
	}
	if j.item.Solo = true; j.from.Ctx.Err() != nil { // The partition's next owner starts again.
		return
	}
	var action failure.Action
	if action, j.history = failure.Decide(result, j.history, time.Now(), a.TimeoutGrace); action != failure.Wait && action != failure.Grace {
		j.waits = 0
		j.waiting.Release()
	}
	if result = result.Reduced(j.decrypted); action != failure.Requeue && classOf(result.Err) != ClassBehind {
		j.tried++
	}
	switch action {
	case failure.Requeue: // The pool's monitor reports it.
	case failure.Stop:
		j.item.Due = time.Now().Add(time.Hour)
		a.member.Fail(fmt.Errorf("configure consumer %q: %w", a.Group, result.Err))
	case failure.Delay:
		var request *failure.RetryAfter
		errors.As(result.Err, &request)
		a.retryIn(j, request.Delay, took)
		a.logDelay(j, request)
	case failure.Wait, failure.Grace:
		j.waits++
		a.retryIn(j, a.backoff.Pause(j.waits), took)
		name, plan := problemDatabase, "retrying without using an attempt"
		if result.Phase == failure.Handler || result.Phase == failure.Commit { // A lock or a privilege may affect only this event.
			name = "database or event"
		}
		if action == failure.Grace && a.TimeoutGrace > 0 {
			plan += " until " + j.history.GraceSince.Add(a.TimeoutGrace).UTC().Format(time.RFC3339) + " (Options.TimeoutGrace)"
		}
		if a.health.ReportWait(j.from.Ctx, &j.waiting, name, fmt.Errorf("cannot apply %s, %s: %w", j, plan, result.Err)) {
			a.log(j).Error("database error; the event waits", "next", plan, "error", result.Err)
		}
	case failure.Fail:
		a.fail(j, result.Err, took)
	}
	if j.copy == nil { // Otherwise forward has explained it.
		j.explainWait(waitKind(action, result.Err), result.Err)
	}
}

func (a *applier) succeed(j *job, took time.Duration) {
	a.applied.Store(true)
	result := ResultDuplicate
	if j.finish(); j.fresh {
		result = ResultOK
	}
	a.Hooks.Handled(a.Group, j.event.Topic, result, took)
	switch {
	case j.release:
		a.log(j).Info("key released: earlier events whose records are gone were given up")
	case j.discard:
		a.log(j).Info("event discarded by an operator")
	case j.skippedType != "":
		a.reportSkip(j)
	case j.fresh && j.from.At.Topic == a.replayTopic() && !j.backfilled:
		a.logAttempt(j, j.event.Attempt).Info("replayed event handled")
	case j.fresh && j.event.Attempt > 1:
		a.logAttempt(j, j.event.Attempt).Info("event handled after retries")
	}
}

// fail uses one of an event's attempts, and then retries it in place, holds it or forwards it to another topic.
func (a *applier) fail(j *job, err error, took time.Duration) {
	class, now := classOf(err), time.Now()
	switch {
	case class != ClassBehind: // An event behind a parked one was not tried.
		j.failures++
	case errors.Is(err, errAwaitsOriginal):
		if j.item.Due = now.Add(kafka.OriginalCheck); !j.awaited {
			a.log(j).Info("a replay waits until this database has read as far as its original, so that it overtakes no event of its key")
		}
		j.awaited = true
		return
	case now.Before(j.followUntil):
		j.item.Due = j.followUntil
		return
	case !a.isOwnTopic(j.from.At.Topic) && a.member.Replaying(j.from.Ctx):
		j.item.Due = time.Now().Add(kafka.ReplayCheck)
		return
	}
	if j.firstFailure.IsZero() {
		j.firstFailure = now
	}
	log := a.logAttempt(j, j.event.Attempt)
	if c := new(failure.Classified); class == ClassPanic && errors.As(err, &c) && j.event.Attempt == 1 && !j.decrypted { // A stack shows arguments.
		log.Error("handler panicked", "error", err, "stack", c.Stack)
	}
	hold := func() bool {
		return a.health.ReportWait(j.from.Ctx, &j.held, problemHeld(j.from.At.Topic),
			fmt.Errorf("%s is held after %d attempts (%s): %w; later events of its key are blocked", j, j.event.Attempt, class, err))
	}
	switch {
	case !IsPermanent(err) && j.failures < a.Retry.Attempts:
		a.retryIn(j, a.backoff.Delay(j.failures), took)
		log.Warn("event failed; retrying", "error", err)
		if j.item.Due.Sub(j.firstFailure) > a.pool.StallAfter {
			hold()
		}
	case a.holds():
		a.retryIn(j, a.backoff.Delay(j.failures), took)
		if hold() || j.failures == a.Retry.Attempts {
			log.Error("event failed and is held; its key is blocked", "class", class, "error", err)
		}
	default:
		j.copy = a.newCopy(j, err, took)
		a.forward(j)
	}
}

func (a *applier) retryIn(j *job, delay, took time.Duration) {
	j.item.Due = time.Now().Add(delay)
	a.Hooks.Handled(a.Group, j.event.Topic, ResultRetry, took)
}

func (j *job) finish() {
	j.item.Done = true
	j.waiting.Release()
	j.held.Release()
}

// log returns a logger that identifies an event without any of its content.
func (a *applier) log(j *job) *slog.Logger {
	e, traceID := &j.event, ""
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
func (a *applier) logAttempt(j *job, n int) *slog.Logger {
	log := a.log(j).With("attempt", n, "retry_count", j.past+j.failures)
	if a.isOwnTopic(j.from.At.Topic) {
		log = log.With("from", j.from.At.Topic)
	}
	return log
}
