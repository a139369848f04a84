package app

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc/tail"
	"github.com/postrider/postrider/relay/internal/db/dburl"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
)

// startTailing follows the change log until stop is called, and with lanes only while the relay has some: each stream
// makes the database decode the log again. A run that ends when it is drained never idles, so it needs no stream.
func (a *app) startTailing(ctx context.Context, queue store.Queue, r *relay.Relay, lanes *ownedLanes) (stop func()) {
	tailing := a.cfg.Relay.Source == config.SourceTail && !a.o.UntilDrained
	follow := func(ctx context.Context) (stop func()) {
		if !tailing {
			return func() {}
		}
		return a.followLog(ctx, queue, r)
	}
	if a.cfg.Relay.Claim != relay.ClaimLanes {
		return follow(ctx)
	}
	return background(ctx, func(ctx context.Context) {
		for a.awaitLanes(ctx, lanes) {
			stop := follow(ctx)
			lanes.awaitRelease(ctx)
			stop()
		}
	})
}

// followLog wakes r from the change log until stop is called.
func (a *app) followLog(ctx context.Context, queue store.Queue, r *relay.Relay) (stop func()) {
	commits := make(wakeups, 1)
	stopWaking := commits.forward(ctx, r.Wake, r.Status)
	f := &tail.Follower{Watch: a.watchCommits, Counts: queue.Counts, Poller: r, Wake: commits.signal, Report: a.reportTailing, Logger: a.log}
	stopFollowing := background(ctx, f.Run)
	return func() {
		stopFollowing()
		stopWaking()
		a.metrics.SetSource("", "")
	}
}

// probes reports whether startProbing applies to the table.
func (a *app) probes(ctx context.Context, queue store.Queue) bool {
	if share.From(ctx) == nil || a.cfg.Relay.Source == config.SourceTail || a.o.UntilDrained {
		return false
	}
	table := queue.SQL()
	return table.Mapped == nil && !table.ReusesIDs && !store.Dialect(&a.cfg.Config).Traits().Embedded
}

// startProbing lets one query for all outboxes of the database wake r, so that an idle table is rarely polled.
func (a *app) startProbing(ctx context.Context, queue store.Queue, r *relay.Relay) (stop func()) {
	if !a.probes(ctx, queue) {
		return func() {}
	}
	table := queue.SQL()
	probed := tail.Table{Database: dburl.Scope(a.cfg.StoreURL()), Query: table.Query,
		HighestID: fmt.Sprintf("SELECT %[1]s FROM %[2]s ORDER BY %[1]s DESC LIMIT 1", cmp.Or(table.ID, table.Row), table.Table)}
	f := &tail.Follower{Watch: probed.Watch, Counts: queue.Counts, Poller: probedPoller{r, a}, Wake: a.wake.signal, IdleAfter: tail.ProbeIdleAfter,
		Report: func(error) {}, Logger: slog.New(slog.DiscardHandler)} // the poller reports the database's errors
	return background(ctx, func(ctx context.Context) {
		f.Run(ctx)
		a.idle.Store(false)
	})
}

// probedPoller tells the outbox's other checks when it is idle.
type probedPoller struct {
	*relay.Relay
	a *app
}

// SetPollInterval implements tail.Poller. The probe does not announce each commit, so a busy relay keeps its own pace.
func (p probedPoller) SetPollInterval(d time.Duration) {
	idle := d > p.a.cfg.Relay.PollInterval
	if p.a.idle.Store(idle); !idle {
		d = 0
	}
	p.Relay.SetPollInterval(d)
}

// watchCommits opens the log for each stream, because the server or its settings may have changed.
func (a *app) watchCommits(ctx context.Context, ready, committed func()) error {
	log, err := store.ChangeLog(ctx, a.cfg, a.log)
	if err != nil {
		return err
	}
	defer func() { _ = log.Close() }()
	return log.Watch(ctx, ready, committed)
}

func (a *app) reportTailing(fallback error) {
	if fallback != nil {
		a.metrics.SetSource(api.SourceFallback, fallback.Error())
		return
	}
	a.metrics.SetSource(api.SourceTailing, "")
}
