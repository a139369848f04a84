package relay

import (
	"bytes"
	"context"
	"strconv"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
)

// grave is a dead event whose copy is still to be written to the dead-letter topic. Its row is marked
// DEAD only afterwards, so that a crash in between writes the copy again and never loses it.
type grave struct {
	settling
	rec Record
}

// graveRetry is when an event whose copy could not be written is tried anew, from the start: its own
// topic is asked again too, so this is not done at every breath of an outage.
const graveRetry = 30 * time.Second

// bury queues a dead event for the dead-letter topic, with the reason in headers.
func (s *sender) bury(dead settling, f *Failure, topic string) {
	e := dead.event
	rec := s.o.Encode.deadLetter(e, s.o.DeadLetterTopic)
	if e.Key != nil {
		rec.Key = []byte(*e.Key)
	}
	if !s.publishable(e, rec) {
		rec.Headers = append(rec.Headers, Header{"postrider_dead_unconverted", []byte("true")})
	}
	rec.Headers = append(rec.Headers,
		Header{"postrider_dead_topic", []byte(topic)},
		Header{"postrider_dead_class", []byte(f.Class)},
		Header{"postrider_dead_code", []byte(f.Code)},
		Header{"postrider_dead_reason", []byte(f.Text)},
		Header{"postrider_dead_attempts", []byte(strconv.Itoa(e.RetryCount + 1))})
	s.mu.Lock()
	s.graves = append(s.graves, grave{settling: dead, rec: rec})
	s.mu.Unlock()
	s.signal()
}

// publishable reports whether a dead-letter record has the key, value and partition that its event is published with,
// so that it may be replayed as it is. It never calls Convert, which can wait for a schema registry.
func (s *sender) publishable(e *Event, dead Record) bool {
	encoder, protected := s.o.Encode, *e
	encoder.Validate, encoder.Transform, protected.Payload = nil, nil, dead.Value
	to, _ := s.o.Router.Route(e)
	want, failure := encoder.build(&protected, to)
	return encoder.Convert == nil && failure == nil && want.Partition == nil && bytes.Equal(want.Key, dead.Key) &&
		bytes.Equal(want.Value, dead.Value) && (want.Value == nil) == (dead.Value == nil)
}

func (s *sender) takeGraves() []grave {
	s.mu.Lock()
	defer s.mu.Unlock()
	graves := s.graves
	s.graves = nil
	return graves
}

// digGraves writes the queued copies and then marks the rows. It returns false when there were none.
func (s *sender) digGraves(ctx context.Context) bool {
	graves := s.takeGraves()
	if len(graves) == 0 {
		return false
	}
	w, outs := newSinkWrite(s, len(graves)), make([]Outcome, len(graves))
	for i, g := range graves {
		w.events, w.recs, outs[i] = append(w.events, g.event), append(w.recs, g.rec), g.out
	}
	s.sink.Write(ctx, w.recs, func(i int, r Result) {
		w.mu.Lock()
		defer w.mu.Unlock()
		e := w.take(i)
		if e == nil {
			return
		}
		s.buried(settling{event: e, out: outs[i]}, r.Failure)
		if w.returned {
			s.gate.TopicResponded(s.o.DeadLetterTopic)
		}
	})
	w.mu.Lock()
	defer w.mu.Unlock()
	w.markReturned() // The dead events have blocked their keys already.
	return true
}

// dropGraves hands back the dead whose copies were not written before the end.
func (s *sender) dropGraves() {
	for _, g := range s.takeGraves() {
		s.handBack(g.event)
	}
}

// buried settles a dead event. The row is the truth: a copy that is refused is noted in last_error and
// does not keep the event from becoming DEAD. While the topic does not answer, the event stays FAILED.
func (s *sender) buried(dead settling, f *Failure) {
	switch {
	case f == nil:
	case f.Class == ClassFenced:
		s.handBack(dead.event)
		return
	case f.Class == ClassUnavailable || f.Class == ClassRelay:
		s.report(dead.event, s.o.DeadLetterTopic, f, StateFailed)
		s.gate.BlockFailed(&dead.event.order, gate.Failed)
		dead.out.State, dead.out.Attempt, dead.out.RetryAfter = StateFailed, false, graveRetry
		dead.out.LastError += " (waiting for the dead-letter topic " + s.o.DeadLetterTopic + ": " + f.Code + ")"
	default:
		dead.out.LastError += " (no copy in the dead-letter topic " + s.o.DeadLetterTopic + ": " + f.Code + ")"
		s.o.Logger.Error("cannot write to the dead-letter topic; the event remains in its outbox row",
			append(eventAttrs(dead.event, dead.event.RetryCount), "topic", s.o.DeadLetterTopic, "error", f.Error())...)
	}
	s.settle.push([]settling{dead})
}
