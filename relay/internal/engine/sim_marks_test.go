package engine_test

import (
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// rejectsMark reports whether the table rejects one of the outcomes now. In a third of the worlds it rejects a few events
// for part of the run. The fake group cannot keep their progress over a takeover: relay/internal/tests/sim covers exactly-once.
func (w *world) rejectsMark(outs []event.Outcome) bool {
	if w.draw("rejected marks").IntN(3) > 0 || w.lanes > 0 && !w.plain {
		return false
	}
	for _, o := range outs {
		if r := w.draw("mark", o.EventID); r.IntN(20) == 0 && w.now() < time.Duration(r.Int64N(int64(w.span))) {
			return true
		}
	}
	return false
}

// noteRejected allows one duplicate for each lane owner that could not mark a published event: the fake group does not
// tell the next owner.
func (s *session) noteRejected(outs []event.Outcome) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hurt = s.hurt || s.stopping
	w := s.w
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, o := range outs {
		if o.State == event.StateSent && !slices.Contains(w.unmarked[o.EventID], s.name) {
			w.unmarked[o.EventID] = append(w.unmarked[o.EventID], s.name)
			if w.lanes > 0 {
				w.excused[o.EventID]++
			}
		}
	}
}
