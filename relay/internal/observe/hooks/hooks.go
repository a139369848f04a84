// Package hooks has the observers of a relay's engine, and combines them into one event.Hooks.
package hooks

import (
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Observer hears what becomes of events. It must be quick, and safe for concurrent use.
type Observer interface {
	Sent(e *event.Event, r event.Receipt, commitToAck, sendToAck time.Duration)
	Failed(e *event.Event, f *event.Failure, next event.State)
}

// Set is an event.Hooks that calls the observers in order, and then the metrics.
type Set struct {
	event.Hooks // These are the metrics.
	Observers   []Observer
	OnLanes     []func(owned int)
}

// Sent implements event.Hooks.
func (s Set) Sent(e *event.Event, r event.Receipt, commitToAck, sendToAck time.Duration) {
	for _, o := range s.Observers {
		o.Sent(e, r, commitToAck, sendToAck)
	}
	s.Hooks.Sent(e, r, commitToAck, sendToAck)
}

// Failed implements event.Hooks.
func (s Set) Failed(e *event.Event, f *event.Failure, next event.State) {
	for _, o := range s.Observers {
		o.Failed(e, f, next)
	}
	s.Hooks.Failed(e, f, next)
}

// LanesOwned implements event.Hooks.
func (s Set) LanesOwned(n int) {
	s.Hooks.LanesOwned(n)
	for _, notify := range s.OnLanes {
		notify(n)
	}
}
