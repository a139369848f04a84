package engine

import (
	"cmp"
	"log/slog"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// unstarted returns a relay on an empty fake table, with one flow unless o has others.
func unstarted(o Options) *Relay {
	o.Store = relaytest.NewFakeDB().Open(relaytest.FakeStoreOptions{})
	if o.Flows == nil {
		o.Flows = []event.Sink{new(relaytest.FakeSink)}
	}
	c := config.Default().Relay
	o.Batch, o.BatchBytes = cmp.Or(o.Batch, c.Batch), cmp.Or(o.BatchBytes, int64(c.BatchBytes))
	o.PollInterval, o.Logger = cmp.Or(o.PollInterval, c.PollInterval), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Claim, o.MaxBlockedKeys = cmp.Or(o.Claim, event.ClaimSingle), cmp.Or(o.MaxBlockedKeys, MaxBlockedKeys)
	return New(o)
}
