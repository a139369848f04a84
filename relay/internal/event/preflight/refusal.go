package preflight

import "github.com/postrider/postrider/relay/internal/event"

// The ids under which doctor reports refusals.
const (
	UnrecordedOrder = "order.unrecorded"
	MovingKeys      = "order.partitioner"
	NumericIDs      = "duplicates.numeric-ids"
	EveryListener   = "duplicates.listeners"
)

// Refusal is a set-up that is known to lose, repeat or reorder events. It stops only a relay, so that the commands still work.
type Refusal struct {
	ID string
	// Always is false if only a first start is refused, because the answer would change nothing for an outbox that already runs.
	Always bool
	Err    *event.SetupError
}

// Refuse joins the refusals that apply to a start, and returns nil if none does.
func Refuse(refusals []Refusal, firstStart bool) error {
	var errs []error
	for _, r := range refusals {
		if r.Always || firstStart {
			errs = append(errs, r.Err)
		}
	}
	return Join(errs...)
}

// Describe says in one line what a relay would do.
func (r Refusal) Describe() string {
	text := r.Err.Thing + ": " + r.Err.Reason
	if r.Always {
		return "a relay will not start: " + text
	}
	return "unless a relay has run under this outbox.name before, it will not start: " + text
}
