package app

import (
	"context"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

const idOrderSample = 200

// checkLeftStates applies ops.LeftState to the first start on a table. Later starts only warn, so that a running set-up keeps working.
func (a *app) checkLeftStates(ctx context.Context, queue store.Queue) error {
	if a.cfg.Outbox.Preset != "none" || !store.NeverRelayed(ctx, a.cfg) {
		return nil
	}
	refusal, err := ops.LeftState(ctx, a.cfg, queue)
	if refusal != nil {
		return refusal
	}
	return err
}

// watchIDOrder warns once if the ids of a table that is not Postrider's own seem to be allocated in blocks.
func (a *app) watchIDOrder(ctx context.Context, queue store.Queue) (stop func()) {
	return background(ctx, func(ctx context.Context) {
		if !ops.OrdersByIDAlone(&a.cfg.Config, queue.SQL()) {
			return
		}
		rows, _ := queue.SQL().Newest(ctx, relay.Filter{Limit: idOrderSample}) // The poller reports database errors.
		if problem := ops.IDBlocks(queue.SQL(), rows); problem != "" {
			a.log.Warn("outbox table warning", "warning", problem+"; "+ops.FixIDBlocks)
		}
	})
}
