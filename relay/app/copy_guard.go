package app

import (
	"context"
	"fmt"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/cluster"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/lanes"
	"github.com/postrider/postrider/relay/internal/lineage"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/store"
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
	opened, err := a.cfg.Cluster.ShortIdle().Group(conn.Options{Logger: a.log}, store.GroupOptions(a.withLanes, site))
	if err != nil {
		return nil, err
	}
	guard := opened.Guard.WithoutLanes()
	if err := guard.Admit(ctx); err != nil {
		opened.Close()
		return nil, err
	}
	// The guard outlasts ctx, so that it sees what the relay publishes while it drains.
	return background(context.WithoutCancel(ctx), func(ctx context.Context) {
		defer opened.Close()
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

func (a *app) newGroup(ctx context.Context, queue store.Queue, engine *relay.Options) (*cluster.Group, error) {
	site, err := a.newSite(ctx, queue, engine)
	if err != nil {
		return nil, err
	}
	o := store.MemberOptions(a.withLanes, site)
	o.Lanes = lanes.Options{DrainTimeout: a.cfg.Relay.ShutdownTimeout, Hooks: a.metrics, Standbys: a.standbys(), Worked: &a.access.had}
	group, err := a.kafka.Group(conn.Options{Logger: a.log}, o)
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
