package app

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/share"
)

const unknownStatusInterval = 30 * time.Second

// watchUnknownStatus reports rows with an unknown status until stop is called. No scan of the relay sees them.
func (a *app) watchUnknownStatus(ctx context.Context, counter relay.UnknownCounter) (stop func()) {
	failing := false
	check := func(ctx context.Context) {
		n, err := counter.CountUnknown(ctx)
		if err != nil && !failing && ctx.Err() == nil {
			a.log.Warn("cannot check for rows with an unknown status", "error", err.Error())
		}
		if failing = err != nil; failing {
			return
		}
		if before := a.unknownStatus.Swap(n.Value); n.Value > 0 && n.Value != before {
			a.log.Warn("rows with an unknown status are not sent, and do not hold back their keys", "rows", n.Value, "exact", n.Exact,
				"fix", "run postrider events list --status UNKNOWN, then correct the rows or outbox.states")
		}
		a.metrics.SetUnknownStatus(n.Value)
	}
	var first time.Duration
	if a.o.UntilDrained { // a short run could end before a check in the background does
		check(ctx)
		first = unknownStatusInterval
	}
	return background(ctx, func(ctx context.Context) {
		for sleep(ctx, first); ctx.Err() == nil; sleep(ctx, share.Interval(ctx, unknownStatusInterval)) {
			check(ctx)
		}
	})
}
