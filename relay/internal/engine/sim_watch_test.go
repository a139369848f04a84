package engine_test

import (
	"context"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// watchedSink holds at every Write what the gates promise: nothing of a key is handed over while an
// earlier event of it is in doubt. It sees more than the topics tell, since a partition that owes an
// answer takes nothing new and so hides some of the gates' mistakes.
type watchedSink struct {
	producer
	w     *world
	relay *session

	mu    sync.Mutex
	owed  map[string]bool        // event ids without an answer
	given map[string][]time.Time // when the event was handed over
}

// producer is a sink that can be killed.
type producer interface {
	event.Sink
	Kill()
}

func watch(relay *session, sink producer) *watchedSink {
	return &watchedSink{producer: sink, w: relay.w, relay: relay, owed: map[string]bool{}, given: map[string][]time.Time{}}
}

func (s *watchedSink) Write(ctx context.Context, recs []event.Record, report func(int, event.Result)) {
	ids := make([]string, len(recs))
	for i := range recs {
		if recs[i].Topic != s.w.deadTopic {
			ids[i] = eventID(&recs[i])
		}
	}
	s.look(ids)
	s.producer.Write(ctx, recs, func(i int, r event.Result) {
		s.mu.Lock()
		delete(s.owed, ids[i])
		s.mu.Unlock()
		report(i, r)
	})
}

func (s *watchedSink) look(ids []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range ids {
		if id == "" {
			continue
		}
		if s.given[id] = append(s.given[id], time.Now()); s.often(s.given[id]) {
			s.w.fail("P08: event %s is handed over again and again", id)
		}
		if s.w.ordered() {
			s.lookAt(id)
		}
	}
	for _, id := range ids {
		if id != "" {
			s.owed[id] = true
		}
	}
}

// often says whether something was tried a hundred times within two seconds.
func (s *watchedSink) often(at []time.Time) bool {
	const most = 100
	return len(at) > most && at[len(at)-1].Sub(at[len(at)-1-most]) < 2*time.Second
}

func (s *watchedSink) lookAt(id string) {
	s.w.mu.Lock()
	defer s.w.mu.Unlock()
	this := s.w.ledger[id]
	if !this.serial {
		return
	}
	for other, c := range s.w.ledger {
		if c.key != this.key || c.seq >= this.seq {
			continue
		}
		passed := s.w.wasDead[other] && s.w.onDead == event.OnDeadSkip // its key went on without it: a retry has no place among the others
		if s.owed[other] && !passed {
			s.w.fail("P3: event %s of key %s was handed over while %s had no answer", id, c.key, other)
		}
		row, _ := s.w.db.Row(other)
		if s.w.pauses > 0 && len(s.given[other]) > 0 || s.relay.takenLate(c.key, s.w.judged[other]) {
			continue // its verdict is that of a relay that had lost it: one that stood still, or whose mark was on its way for long
		}
		if row.State == event.StateFailed && !passed {
			s.w.fail("P3: event %s of key %s was handed over while %s was FAILED", id, c.key, other)
		}
	}
}

// judges notes what becomes of verdicts.
func (w *world) judges(outs []event.Outcome, j judging) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range outs {
		if o.State == event.StateFailed || o.State == event.StateDead {
			w.judged[o.EventID] = j
		}
	}
}

// checkVerdict holds that a verdict reaches the table only when no earlier event of the key is still to
// come: a relay that starts anew would hold that one behind the later. w.mu is held.
func (w *world) checkVerdict(o event.Outcome) {
	this := w.ledger[o.EventID]
	if !w.ordered() || w.pauses > 0 || !this.serial || o.State != event.StateFailed && o.State != event.StateDead {
		return
	}
	for other, c := range w.ledger {
		row, there := w.db.Row(other)
		if there && c.key == this.key && c.seq < this.seq && row.State == event.StateNew && w.unmarked[other] == nil {
			w.fail("P3: event %s of key %s is marked %s while %s is NEW", o.EventID, c.key, o.State, other)
		}
	}
}
