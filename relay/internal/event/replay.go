package event

import "slices"

// ReplayHeader marks the records of an event that an operator has replayed.
const ReplayHeader = "postrider_replay"

// Replayed reports whether an event has ReplayHeader.
func Replayed(e *Event) bool {
	return slices.ContainsFunc(e.Headers, func(h Header) bool { return h.Name == ReplayHeader })
}
