package app

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/kafka"
)

// guardAgainstCopies returns an error if a relay without lanes is on a copied table. Otherwise it keeps the outbox's
// binding current until stop is called.
func (a *app) guardAgainstCopies(ctx context.Context, queue store.Queue, engine *relay.Options) (stop func(), err error) {
	if engine.Claim == relay.ClaimLanes {
		return func() {}, nil
	}
	group, site, err := a.newGroupAndSite(ctx, queue, engine)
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

// searchLimit bounds how long a starting relay looks for its unsent events in their topics.
const searchLimit = 30 * time.Second

// newGroup adds a hook to the engine's options, by which the group learns what was published last.
func (a *app) newGroup(ctx context.Context, queue store.Queue, engine *relay.Options) (*kafka.Group, error) {
	group, _, err := a.newGroupAndSite(ctx, queue, engine)
	return group, err
}

func (a *app) newGroupAndSite(ctx context.Context, queue store.Queue, engine *relay.Options) (*kafka.Group, *position.Site, error) {
	o, site, err := store.GroupOptions(ctx, a.withLanes, queue)
	if err != nil {
		return nil, nil, err
	}
	site.Inherit = store.Inheritor(a.cfg, queue, verify.Locator(a.cfg), searchLimit, a.log)
	engine.Hooks = witnessHooks{engine.Hooks, site}
	c := a.withLanes.Relay
	o.GiveTimeout, o.Hooks = c.ShutdownTimeout, a.metrics
	o.Standbys = a.standbys()
	if c.Delivery == config.ExactlyOnce {
		o.Flows = min(c.Flows, c.Lanes)
		o.TransactionsV1 = c.TransactionProtocol == config.TransactionsV1
	}
	group, err := kafka.NewGroup(a.kafka, kafka.Options{Logger: a.log}, o)
	if err != nil {
		return nil, nil, fmt.Errorf("set up the lane consumer group: %w", err)
	}
	return group, site, nil
}

type witnessHooks struct {
	relay.Hooks
	site *position.Site
}

func (h witnessHooks) Sent(e *relay.Event, r relay.Receipt, commitToAck, sendToAck time.Duration) {
	h.site.Published(e)
	h.Hooks.Sent(e, r, commitToAck, sendToAck)
}
