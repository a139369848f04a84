package engine

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
)

// pendingDeadLetter is a dead event whose dead-letter record has yet to be written. Its row is marked DEAD only
// afterwards, so a crash in between repeats the record and never loses it.
type pendingDeadLetter struct {
	pendingMark
	rec event.Record
}

// deadLetterRetry is when an event is tried again if its dead-letter record could not be written. It is long because
// the retry starts over, with the event's own topic.
const deadLetterRetry = 30 * time.Second

// queueDeadLetter queues the dead-letter record for the sender's loop.
func (s *sender) queueDeadLetter(dead pendingMark, f *event.Failure, topic string) {
	to, _ := s.o.Router.Route(dead.event.Event)
	rec := s.o.Encode.DeadLetter(dead.event.Event, to, s.o.DeadLetterTopic, topic, f)
	s.mu.Lock()
	s.deadLetters = append(s.deadLetters, pendingDeadLetter{pendingMark: dead, rec: rec})
	s.mu.Unlock()
	task.Signal(s.wake)
}

func (s *sender) takeDeadLetters() []pendingDeadLetter {
	s.mu.Lock()
	defer s.mu.Unlock()
	deadLetters := s.deadLetters
	s.deadLetters = nil
	return deadLetters
}

// writeDeadLetters writes the queued records and settles their events. It returns false if there were none.
func (s *sender) writeDeadLetters(ctx context.Context) bool {
	deadLetters := s.takeDeadLetters()
	if len(deadLetters) == 0 {
		return false
	}
	w, outs := newSinkWrite(s, len(deadLetters)), make([]event.Outcome, len(deadLetters))
	for i, d := range deadLetters {
		w.events, w.recs, outs[i] = append(w.events, d.event), append(w.recs, d.rec), d.out
	}
	s.sink.Write(ctx, w.recs, func(i int, r event.Result) {
		w.mu.Lock()
		defer w.mu.Unlock()
		e := w.take(i)
		if e == nil {
			return
		}
		s.settleDeadLetter(pendingMark{event: e, out: outs[i]}, r.Failure)
		if w.returned {
			s.lateResultHandled(s.o.DeadLetterTopic)
		}
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.markReturned() // The dead events have blocked their keys already.
	return true
}

// returnDeadLetters returns the events whose dead-letter records were still queued at shutdown.
func (s *sender) returnDeadLetters() {
	for _, d := range s.takeDeadLetters() {
		s.returnUnsent(d.event)
	}
}

// settleDeadLetter marks an event, given the result of its dead-letter record. The row is the source of truth: a
// rejected record is mentioned in last_error, and the event still becomes DEAD. While the dead-letter topic is
// unavailable, the event stays FAILED.
func (s *sender) settleDeadLetter(dead pendingMark, f *event.Failure) {
	switch {
	case f == nil:
	case f.Class == event.ClassFenced:
		s.returnUnsent(dead.event)
		return
	case f.Class == event.ClassUnavailable || f.Class == event.ClassRelay:
		s.reportFailure(dead.event, s.o.DeadLetterTopic, f, event.StateFailed)
		s.gate.BlockFailed(&dead.event.order, gate.Failed)
		dead.out.State, dead.out.Attempt, dead.out.RetryAfter = event.StateFailed, false, deadLetterRetry
		dead.out.LastError += " (waiting for the dead-letter topic " + s.o.DeadLetterTopic + ": " + f.Code + ")"
	default:
		dead.out.LastError += " (no copy in the dead-letter topic " + s.o.DeadLetterTopic + ": " + f.Code + ")"
		s.o.Logger.Error("cannot write to the dead-letter topic; the event remains in its outbox row",
			append(eventAttrs(dead.event, dead.event.RetryCount),
				"topic", s.o.DeadLetterTopic, "error", f)...)
	}
	s.settle.push([]pendingMark{dead})
}
