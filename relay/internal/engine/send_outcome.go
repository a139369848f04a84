package engine

import (
	"math/rand/v2"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/text/redirect"
)

// handleAck reports an acknowledged event and returns its mark.
func (s *sender) handleAck(e *tracked, r event.Result, started time.Time) pendingMark {
	now := time.Now()
	s.status.acked(now)
	s.resetGrace(r.Receipt.Topic)
	s.reportSent(e, r.Receipt, now, started)
	return pendingMark{event: e, marked: r.Marked, out: event.Outcome{
		Row: e.Row, EventID: e.ID, Tag: e.Tag, Claim: e.Claim, From: e.State, State: event.StateSent, Receipt: r.Receipt}}
}

// handleFailure decides what becomes of an event that was not acknowledged, and appends its mark to outs if the row
// must change. The key is blocked here, before any later event of it can be sent.
func (s *sender) handleFailure(outs []pendingMark, r failedEvent) []pendingMark {
	e, f := r.event, r.failure
	outage := f.Class == event.ClassUnavailable || f.Class == event.ClassRelay
	switch {
	case f.Class == event.ClassHeld && e.Key != nil, f.Class == event.ClassFenced, !s.owner.owns(e):
		// The event is behind a failed one, or it is for the lane's new owner to send.
		s.returnUnsent(e)
		return outs
	case !s.gate.MayFail(&e.order):
		// An earlier event of the key is unsettled, so this failure must not reach the table.
		s.o.Hooks.Failed(e.Event, f, event.StateNew)
		s.returnUnsent(e)
		return outs
	case outage && e.Key != nil:
		// An outage is not the event's fault, so its row stays unchanged, however long the outage lasts and however
		// often the event is tried.
		s.reportFailure(e, r.topic, f, event.StateNew)
		s.gate.BlockUnavailable(&e.order, r.topic, s.retryAfterOutage(e, f))
		s.returnUnsent(e)
		return outs
	}
	out := event.Outcome{Row: e.Row, EventID: e.ID, Tag: e.Tag, Claim: e.Claim, From: e.State}
	s.decideOutcome(&out, e, f, r.topic)
	if e.redirected {
		out.LastError = redirect.Note(e.Topic) + ": " + out.LastError
	}
	s.gate.BlockFailed(&e.order, gate.State(out.State))
	s.reportFailure(e, r.topic, f, out.State)
	if out.State == event.StateDead && s.o.DeadLetterTopic != "" {
		s.queueDeadLetter(pendingMark{event: e, out: out}, f, r.topic)
		return outs
	}
	return append(outs, pendingMark{event: e, out: out})
}

// retryAfterOutage returns when to try an event again. A sink reports a partition as busy for a while after a failed write.
// An event refused for that reason is retried with those of that write, or the two waits would add up.
func (s *sender) retryAfterOutage(e *tracked, f *event.Failure) time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	at := time.Now().Add(unavailableWait)
	if f.Code != event.CodePartitionBusy {
		s.outageRetry = at
	} else if e.readAt.Before(s.outageRetry) {
		return s.outageRetry
	}
	return at
}

// decideOutcome chooses between FAILED and DEAD, and whether the failure uses an attempt.
func (s *sender) decideOutcome(out *event.Outcome, e *tracked, f *event.Failure, topic string) {
	out.LastError = f.Error()
	if f.Class != event.ClassRetriable && f.Class != event.ClassPermanent {
		// An event without a key cannot wait in the gate, so the table schedules its retry.
		out.State, out.RetryAfter = event.StateFailed, max(0, time.Until(s.retryAfterOutage(e, f)))
		return
	}
	wait, more := s.o.Retry.Next(e.RetryCount+1, rand.Float64())
	switch {
	case f.Class == event.ClassPermanent && (f.Grace <= 0 || s.graceOver(topic, f.Grace)):
		out.State, out.Attempt = event.StateDead, true
	case f.Class == event.ClassPermanent:
		// The cause may pass within the grace period, as when a topic is being created. Retry soon, without using an
		// attempt.
		waiting := *f
		waiting.Class = event.ClassUnavailable
		out.LastError = waiting.Error()
		out.State, out.RetryAfter = event.StateFailed, min(f.Grace/4, 5*time.Second)
	case !more:
		out.State, out.Attempt = event.StateDead, true
	default:
		out.State, out.Attempt, out.RetryAfter = event.StateFailed, true, wait
	}
}

// graceOver measures from the first rejection for the topic that this relay saw. A row's age says nothing about the age
// of the cause: an old backlog can meet a new topic.
func (s *sender) graceOver(topic string, grace time.Duration) bool {
	const maxTopics = 10_000 // Beyond this, every grace period starts again.
	s.mu.Lock()
	defer s.mu.Unlock()
	since, known := s.firstRefused[topic]
	if !known {
		if len(s.firstRefused) >= maxTopics {
			clear(s.firstRefused)
		}
		since = time.Now()
		s.firstRefused[topic] = since
	}
	return time.Since(since) >= grace
}

// resetGrace ends a topic's grace period, because the topic has accepted a record.
func (s *sender) resetGrace(topic string) {
	s.mu.Lock()
	delete(s.firstRefused, topic)
	s.mu.Unlock()
}
