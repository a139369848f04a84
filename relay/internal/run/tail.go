package run

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/source/cdc/tail"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

// tail returns a task that wakes r from the change log, and with lanes only while the relay has some: each stream makes the
// database decode the log again. A run that ends when it is drained never idles, so it needs no stream.
func (a *app) tail(table *openTable, r *engine.Relay) task.Task {
	follow := func(ctx context.Context) {
		if a.cfg.Relay.Source != config.SourceTail || a.o.UntilDrained {
			return
		}
		defer a.condition.SetSource("", "")
		commits := make(wakeups, 1)
		defer task.Background(ctx, commits.forward(r.Wake, r.Status))()
		f := &tail.Follower{Watch: a.watchCommits, Counts: table.Queue().Counts, Poller: r, Wake: commits.signal, Report: a.reportTailing, Logger: a.log}
		f.Run(ctx)
	}
	if a.cfg.Relay.Claim != event.ClaimLanes {
		return follow
	}
	return func(ctx context.Context) {
		for a.awaitLanes(ctx, table.lanes) {
			stop := task.Background(ctx, follow)
			table.lanes.awaitRelease(ctx)
			stop()
		}
	}
}

// probes reports whether probeTable applies to the table.
func (a *app) probes(queue store.Queue) bool {
	if a.cfg.Shared == nil || a.cfg.Relay.Source == config.SourceTail || a.o.UntilDrained {
		return false
	}
	table := queue.SQL()
	return table.Mapped == nil && !table.ReusesIDs && !store.Dialect(a.o.Config).Traits().Embedded
}

// probeTable lets one query for all outboxes of the database wake r, so that an idle table is rarely polled.
func (a *app) probeTable(queue store.Queue, r *engine.Relay) task.Task {
	table := queue.SQL()
	probed := tail.Table{Database: dburl.Scope(a.cfg.StoreURL()), Query: table.Query, Shared: a.cfg.Shared,
		HighestID: fmt.Sprintf("SELECT %[1]s FROM %[2]s ORDER BY %[1]s DESC LIMIT 1", cmp.Or(table.ID, table.Row), table.Table)}
	f := &tail.Follower{Watch: probed.Watch, Counts: queue.Counts, Poller: probedPoller{r, a}, Wake: a.wake.signal, IdleAfter: tail.ProbeIdleAfter,
		Report: func(error) {}, Logger: slog.New(slog.DiscardHandler)} // the poller reports the database's errors
	return func(ctx context.Context) {
		f.Run(ctx)
		a.idle.Store(false)
	}
}

// probedPoller tells the outbox's other checks when it is idle.
type probedPoller struct {
	*engine.Relay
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
		a.condition.SetSource(condition.SourceFallback, fallback.Error())
		return
	}
	a.condition.SetSource(condition.SourceTailing, "")
}
