package engine

import (
	"cmp"
	"fmt"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
)

// Leftovers says what a relay still holds in memory; "" when that is nothing.
func Leftovers(r *Relay) string {
	keys := r.gate.Dump()
	events, bytes := r.budget.Used().Events, r.budget.Used().Bytes
	late, lateBytes, deadLetters := 0, int64(0), 0
	for _, s := range r.send {
		s.mu.Lock()
		late, lateBytes, deadLetters = late+len(s.late.events), lateBytes+s.late.bytes, deadLetters+len(s.deadLetters)
		s.mu.Unlock()
		late += s.queue.Len()
	}
	queue := 0
	for _, s := range r.settle {
		s.mu.Lock()
		queue += len(s.queue)
		s.mu.Unlock()
	}
	if events+late+deadLetters+queue+len(keys) == 0 && bytes == 0 && lateBytes == 0 {
		return ""
	}
	return fmt.Sprintf("budget %d events %d bytes, late %d of %d bytes, dead letters %d, queue %d; %v",
		events, bytes, late, lateBytes, deadLetters, queue, keys)
}

// WithDefaults completes a test's options with the defaults of the configuration.
func WithDefaults(o Options) Options {
	c := config.Default()
	o.Claim, o.MaxBlockedKeys = cmp.Or(o.Claim, event.ClaimSingle), cmp.Or(o.MaxBlockedKeys, MaxBlockedKeys)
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
	return o
}

type noHooks struct{}

func (noHooks) Sent(*event.Event, event.Receipt, time.Duration, time.Duration) {}
func (noHooks) Failed(*event.Event, *event.Failure, event.State)               {}
func (noHooks) Lost(int)                                                       {}
func (noHooks) Reclaimed(int)                                                  {}
func (noHooks) LanesOwned(int)                                                 {}
func (noHooks) Fenced(int)                                                     {}
