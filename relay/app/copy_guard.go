package app

import (
	"context"
	"sync"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/store"
)

// guardAgainstCopies returns an error if a relay without lanes is on a copied table. Otherwise it keeps the outbox's
// binding current until stop is called.
func (a *app) guardAgainstCopies(ctx context.Context, queue store.Queue, engine *relay.Options) (stop func(), err error) {
	if engine.Claim == relay.ClaimLanes {
		return func() {}, nil
	}
	group, site, err := a.newGroup(ctx, queue, engine)
	if err != nil {
		return nil, err
	}
	guard := &store.Guard{Site: site, Config: a.cfg, Queue: queue, Log: a.log}
	if err := guard.Admit(ctx); err != nil {
		_ = group.Close(ctx)
		return nil, err
	}
	// The guard outlasts ctx, so that it sees what the relay publishes while it drains.
	keeping, cancel := context.WithCancel(context.WithoutCancel(ctx))
	var kept sync.WaitGroup
	kept.Go(func() { guard.Keep(keeping) })
	return func() {
		cancel()
		kept.Wait()
		_ = group.Close(keeping)
	}, nil
}
