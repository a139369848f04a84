package app

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/lineage"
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
	site, err := a.newSite(ctx, queue, engine)
	if err != nil {
		return nil, err
	}
	opened, closeGuard, err := store.OpenGuard(a.withLanes, site, a.log)
	if err != nil {
		return nil, err
	}
	guard := opened.WithoutLanes()
	if err := guard.Admit(ctx); err != nil {
		closeGuard()
		return nil, err
	}
	// The guard outlasts ctx, so that it sees what the relay publishes while it drains.
	return background(context.WithoutCancel(ctx), func(ctx context.Context) {
		defer closeGuard()
		guard.Keep(ctx)
	}), nil
}

// searchLimit bounds how long a starting relay looks for its unsent events in their topics.
const searchLimit = 30 * time.Second

// newSite adds a hook to the engine's options, by which the site learns what was published last.
func (a *app) newSite(ctx context.Context, queue store.Queue, engine *relay.Options) (*lineage.Site, error) {
	site, err := store.NewSite(ctx, a.withLanes, queue, store.Searcher(a.cfg, queue, verify.Locator(a.cfg), searchLimit, a.log))
	if err == nil {
		engine.Hooks = witnessHooks{engine.Hooks, site}
	}
	return site, err
}

func (a *app) newGroup(ctx context.Context, queue store.Queue, engine *relay.Options) (*kafka.Group, error) {
	site, err := a.newSite(ctx, queue, engine)
	if err != nil {
		return nil, err
	}
	o := store.GroupOptions(a.withLanes, site)
	c := a.withLanes.Relay
	o.GiveTimeout, o.Hooks = c.ShutdownTimeout, a.metrics
	o.Standbys = a.standbys()
	if c.Delivery == config.ExactlyOnce {
		o.Flows = min(c.Flows, c.Lanes)
		o.TransactionsV1 = c.TransactionProtocol == config.TransactionsV1
	}
	group, err := kafka.NewGroup(a.kafka, kafka.Options{Logger: a.log}, o)
	if err != nil {
		return nil, fmt.Errorf("set up the lane consumer group: %w", err)
	}
	return group, nil
}

type witnessHooks struct {
	relay.Hooks
	site *lineage.Site
}

func (h witnessHooks) Sent(e *relay.Event, r relay.Receipt, commitToAck, sendToAck time.Duration) {
	h.site.Published(e, commitToAck-sendToAck)
	h.Hooks.Sent(e, r, commitToAck, sendToAck)
}
