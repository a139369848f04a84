package relay_test

import (
	"time"

	"github.com/postrider/postrider/relay"
)

// rejectsMark reports whether the table rejects one of the outcomes now. In a third of the worlds it rejects a few events
// for part of the run. The fake group cannot keep their progress over a takeover: relay/sim covers exactly-once.
func (w *world) rejectsMark(outs []relay.Outcome) bool {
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
