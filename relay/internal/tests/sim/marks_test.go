//go:build synctests

package sim

import (
	"errors"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
)

var errConstraint = &event.RejectedError{Err: errors.New("constraint violated")}

// rejectsMark reports whether the table rejects one of the outcomes now. In a third of the worlds it rejects a few events
// while events are being written, whichever relay asks.
func (w *world) rejectsMark(outs []event.Outcome) bool {
	if w.seed == 0 { // a fixed scenario has only the faults that it names
		return false
	}
	return w.now() < w.span && w.draw("rejected marks").IntN(3) == 0 &&
		slices.ContainsFunc(outs, func(o event.Outcome) bool { return w.draw("mark", o.EventID).sometimes(0.05) })
}
