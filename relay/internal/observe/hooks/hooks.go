// Package hooks has the observers of a relay's engine, and combines them into one relay.Hooks.
package hooks

import (
	"time"

	"github.com/postrider/postrider/relay/internal/engine"
)

// Observer hears what becomes of events. It must be quick, and safe for concurrent use.
type Observer interface {
	Sent(e *relay.Event, r relay.Receipt, commitToAck, sendToAck time.Duration)
	Failed(e *relay.Event, f *relay.Failure, next relay.State)
}

// Set is a relay.Hooks that calls the observers in order, and then the metrics.
type Set struct {
	relay.Hooks // These are the metrics.
	Observers   []Observer
	OnLanes     []func(owned int)
}

// Sent implements relay.Hooks.
func (s Set) Sent(e *relay.Event, r relay.Receipt, commitToAck, sendToAck time.Duration) {
	for _, o := range s.Observers {
		o.Sent(e, r, commitToAck, sendToAck)
	}
	s.Hooks.Sent(e, r, commitToAck, sendToAck)
}

// Failed implements relay.Hooks.
func (s Set) Failed(e *relay.Event, f *relay.Failure, next relay.State) {
	for _, o := range s.Observers {
		o.Failed(e, f, next)
	}
	s.Hooks.Failed(e, f, next)
}

// LanesOwned implements relay.Hooks.
func (s Set) LanesOwned(n int) {
	s.Hooks.LanesOwned(n)
	for _, notify := range s.OnLanes {
		notify(n)
	}
}
