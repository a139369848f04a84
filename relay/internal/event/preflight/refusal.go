package preflight

import "github.com/postrider/postrider/internal/base/diagnosis"

// The ids under which doctor reports refusals: set-ups that are known to lose, repeat or reorder events.
const (
	UnrecordedOrder = "order.unrecorded"
	MovingKeys      = "order.partitioner"
	NumericIDs      = "duplicates.numeric-ids"
	EveryListener   = "duplicates.listeners"
)

// Refuse joins the refusals that apply to a start, and returns nil if none does.
func Refuse(refusals diagnosis.List, firstStart bool) error {
	var errs []error
	for _, r := range refusals {
		if r.Severity == diagnosis.RefusesStart || firstStart {
			errs = append(errs, r)
		}
	}
	return Join(errs...)
}

// Describe says in one line what a relay would do about a refusal.
func Describe(refusal *diagnosis.Diagnosis) string {
	if refusal.Severity == diagnosis.RefusesStart {
		return "a relay will not start: " + refusal.Cause()
	}
	return "unless a relay has run under this outbox.name before, it will not start: " + refusal.Cause()
}
