package run

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/placement"
	"github.com/postrider/postrider/relay/internal/store"
)

// checkFirstStart refuses what would go wrong from the first event on. An outbox that already runs keeps running.
func (a *app) checkFirstStart(ctx context.Context, table *openTable) error {
	if a.access.had.Load() { // Its control topic may have been deleted meanwhile.
		return nil
	}
	first, err := store.FirstStart(ctx, a.cfg)
	if err != nil {
		return fmt.Errorf("find out whether a relay has run before: %w", err)
	}
	if !first {
		for _, r := range table.refusals {
			a.log.Warn("outbox table warning", "warning", r)
		}
		return nil
	}
	leftState, err := ops.LeftState(ctx, a.cfg, table.Queue())
	if leftState != nil {
		err = leftState
	}
	return preflight.Join(preflight.Refuse(table.refusals, true), err, placement.Refuse(ctx, a.cfg, table.Outbox, a.log))
}
