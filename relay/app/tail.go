package app

import (
	"context"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/cdc/tail"
	"github.com/postrider/postrider/relay/internal/store"
)

// startTailing wakes r from the change log until stop is called. A run that ends when it is drained never idles,
// so it needs no stream.
func (a *app) startTailing(ctx context.Context, queue store.Queue, r *relay.Relay) (stop func()) {
	if a.cfg.Relay.Source != config.SourceTail || a.o.UntilDrained {
		return func() {}
	}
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
