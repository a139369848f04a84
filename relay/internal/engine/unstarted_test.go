package engine

import (
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// unstarted returns a relay on an empty fake table, with one flow unless o has others.
func unstarted(o Options) *Relay {
	o.Store = relaytest.NewFakeDB().Open(relaytest.FakeStoreOptions{})
	if o.Flows == nil {
		o.Flows = []event.Sink{new(relaytest.FakeSink)}
	}
	return New(WithDefaults(o))
}
