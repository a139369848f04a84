package app

import (
	"context"

	"github.com/postrider/postrider/relay/internal/db/dburl"
	"github.com/postrider/postrider/relay/internal/db/primary"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
)

// followPrimary moves all database connections to a new primary until stop is called, which is after the drain.
func (a *app) followPrimary(ctx context.Context) (stop func()) {
	if store.Dialect(&a.cfg.Config).Traits().Embedded {
		return func() {}
	}
	type follower struct{}
	_, stop, _ = share.Get(ctx, dburl.Scope(a.cfg.StoreURL()), func() (follower, func(), error) {
		return follower{}, background(context.WithoutCancel(ctx), func(ctx context.Context) {
			primary.Follow(ctx, a.cfg.StoreURL(), func(host string) {
				a.processLog.Warn("the database has a new primary; reconnecting", "host", host)
			})
		}), nil
	})
	return stop
}
