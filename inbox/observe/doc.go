// Package observe makes what inbox/consumer does visible: metrics for Prometheus and spans for OpenTelemetry, as
// hooks for consumer.Options. It owns the names of metrics and span attributes. It refuses to know databases and
// how the consumer works. A module of its own, so that only those who want these libraries have them.
package observe

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/inbox/consumer"
)

// Join makes one set of hooks of several. They are called in the order given; the handler gets the context of the
// last one's Start, and spans end in reverse.
func Join(all ...consumer.Hooks) consumer.Hooks {
	return consumer.Hooks{
		Running: joinRunning(all),
		Start: func(ctx context.Context, e consumer.Event) (context.Context, func(error)) {
			var ends []func(error)
			for _, h := range all {
				if h.Start != nil {
					var end func(error)
					ctx, end = h.Start(ctx, e)
					ends = append(ends, end)
				}
			}
			return ctx, func(err error) {
				for i := len(ends) - 1; i >= 0; i-- {
					ends[i](err)
				}
			}
		},
		Handled: func(group, topic string, result consumer.Result, took time.Duration) {
			for _, h := range all {
				if h.Handled != nil {
					h.Handled(group, topic, result, took)
				}
			}
		},
		Lag: func(group, topic string, partition int32, records int64) {
			for _, h := range all {
				if h.Lag != nil {
					h.Lag(group, topic, partition, records)
				}
			}
		},
		Blocked: func(group, topic string, keys int) {
			for _, h := range all {
				if h.Blocked != nil {
					h.Blocked(group, topic, keys)
				}
			}
		},
		Paused: func(group, topic string, paused bool) {
			for _, h := range all {
				if h.Paused != nil {
					h.Paused(group, topic, paused)
				}
			}
		},
		Skipped: func(group, topic, eventType string) {
			for _, h := range all {
				if h.Skipped != nil {
					h.Skipped(group, topic, eventType)
				}
			}
		},
		DeadLettered: func(group, topic string, class consumer.Class) {
			for _, h := range all {
				if h.DeadLettered != nil {
					h.DeadLettered(group, topic, class)
				}
			}
		},
	}
}

// joinRunning returns nil if no set has the hook, because it makes an idle consumer ping its database.
func joinRunning(all []consumer.Hooks) func(string, func() bool) func(error) {
	all = slices.DeleteFunc(slices.Clone(all), func(h consumer.Hooks) bool { return h.Running == nil })
	if len(all) == 0 {
		return nil
	}
	return func(group string, up func() bool) func(error) {
		var ends []func(error)
		for _, h := range all {
			if end := h.Running(group, up); end != nil {
				ends = append(ends, end)
			}
		}
		return func(err error) {
			for _, end := range slices.Backward(ends) {
				end(err)
			}
		}
	}
}
