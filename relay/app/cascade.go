package app

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/retention"
)

const cascadeCheckInterval = 2 * time.Second

// watchCascades calls halt if a foreign key or trigger appears that would make after_send: delete remove other rows.
func (a *app) watchCascades(ctx context.Context, table retention.Table, halt func(error)) (stop func()) {
	if !retention.Deletes(&a.cfg.Config) {
		return func() {}
	}
	if warning := table.SQL().HiddenCascades(ctx); warning != "" {
		a.log.Warn("outbox table warning", "warning", warning)
	}
	return background(ctx, func(ctx context.Context) {
		for a.cfg.Relay.AfterSend == "delete" && sleep(ctx, cascadeCheckInterval) { // retention checks before each pass
			if err := table.SQL().CheckCascade(ctx); relay.AsSetup(err) != nil {
				halt(err)
				return
			}
		}
	})
}
