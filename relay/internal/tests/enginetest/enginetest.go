// Package enginetest starts engines for tests.
package enginetest

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event"
)

// New is engine.New with the configuration's defaults for what a test leaves out.
func New(o engine.Options) *engine.Relay {
	c := config.Default()
	o.Claim, o.MaxBlockedKeys = cmp.Or(o.Claim, event.ClaimSingle), cmp.Or(o.MaxBlockedKeys, engine.MaxBlockedKeys)
	o.Batch, o.BatchBytes = cmp.Or(o.Batch, c.Relay.Batch), cmp.Or(o.BatchBytes, int64(c.Relay.BatchBytes))
	o.PollInterval, o.ClaimTimeout = cmp.Or(o.PollInterval, c.Relay.PollInterval), cmp.Or(o.ClaimTimeout, c.Relay.ClaimTimeout)
	o.DrainTimeout, o.Logger = cmp.Or(o.DrainTimeout, c.Relay.ShutdownTimeout), cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	b, usual := &o.Retry, c.Backoff()
	b.Initial, b.Factor, b.Max = cmp.Or(b.Initial, usual.Initial), cmp.Or(b.Factor, usual.Factor), cmp.Or(b.Max, usual.Max)
	b.Jitter, b.MaxAttempts = cmp.Or(b.Jitter, usual.Jitter), cmp.Or(b.MaxAttempts, usual.MaxAttempts)
	if o.Router.Default.Empty() {
		o.Router.Default = c.Router().Default
	}
	if o.Hooks == nil {
		o.Hooks = noHooks{}
	}
	return engine.New(o)
}

type noHooks struct{}

func (noHooks) Sent(*event.Event, event.Receipt, time.Duration, time.Duration) {}
func (noHooks) Failed(*event.Event, *event.Failure, event.State)               {}
func (noHooks) Lost(int)                                                       {}
func (noHooks) Reclaimed(int)                                                  {}
func (noHooks) LanesOwned(int)                                                 {}
func (noHooks) Fenced(int)                                                     {}
