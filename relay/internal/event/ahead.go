package event

import "time"

// HeldKeys are the keys that a store holds back because their next event is dated ahead: it is neither scheduled nor due.
type HeldKeys interface {
	Has(key string) bool
	Summary() Ahead
}

// Ahead sums up the HeldKeys that wait for more than a moment.
type Ahead struct {
	Keys int
	// Row, EventID and Wait describe the event that waits longest.
	Row, EventID string
	Wait         time.Duration
}
