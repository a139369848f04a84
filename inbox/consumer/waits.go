package consumer

import (
	"cmp"
	"errors"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/pgerror"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// errNoHandler lets operators tell a missing handler from one that fails.
var errNoHandler = errors.New("no handler")

// waitKinds names the waits that use no attempt.
var waitKinds = map[failure.Action]string{
	failure.Delay: offsetmeta.RetryAfter, failure.Wait: offsetmeta.Database, failure.Grace: offsetmeta.Timeout, failure.Requeue: offsetmeta.Pool,
}

// waitKind returns the word under which operators see a failure. Unlike the error's text, it cannot quote a payload.
func waitKind(action failure.Action, err error) string {
	if action == failure.Fail && errors.Is(err, errNoHandler) {
		return offsetmeta.NoHandler
	} else if errors.Is(err, failure.ErrRestarting) {
		return offsetmeta.Database
	}
	return cmp.Or(waitKinds[action], string(classOf(err)))
}

// explainWait records why an event goes back to its queue, once it is known when it is due.
func (d *delivery) explainWait(kind string, err error) {
	if d.queued.Failure = nil; kind == string(ClassBehind) { // Its key waits for a parked event, and is listed for that.
		return
	}
	class, place := failure.Source(err)
	d.queued.Failure = &offsetmeta.Failure{Kind: kind, SQLState: pgerror.Of(err).Code, Attempts: d.past + d.tried, Next: offsetmeta.Stamp(d.queued.Due),
		ID: reportable(d.event.ID), Type: reportable(d.event.Type), Class: offsetmeta.CodeName(class), Place: offsetmeta.CodeName(place), First: d.pastFailure}
}

// originOf returns the topic under which operators see a copy's wait, or nil if the record names none.
func originOf(r *kgo.Record) (topic *string) {
	for _, h := range r.Headers {
		if h.Key == HeaderTopic {
			name := reportable(string(h.Value))
			topic = &name
		}
	}
	return topic
}

// reportable leaves out a name that would not fit or survive a report. Readers then look for it in the record.
func reportable(name string) string {
	if len(name) > maxParkedID || !utf8.ValidString(name) {
		return ""
	}
	return name
}

// logDelay warns of a handler's request once the event's wait is going to outlast SlowHandler. Each further warning comes
// after twice the time, because a rate limit can delay every key.
func (a *applier) logDelay(d *delivery, request *failure.RetryAfter) {
	d.firstDelay = cmp.Or(d.firstDelay, time.Now())
	log := a.log(d).With("after", request.Delay, "reason", batch{d}.reduce(request.Reason))
	if total := d.queued.Due.Sub(d.firstDelay); total > max(a.pool.StallAfter, 2*d.loggedDelay) {
		d.loggedDelay = total
		log.Warn("long wait requested by the handler; the key is blocked, and Kafka's retention can delete the event", "since", d.firstDelay, "attempts", d.tried)
	} else {
		log.Debug("handler asked for a later attempt")
	}
}
