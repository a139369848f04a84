package run

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/postrider/postrider/relay/internal/ops/consumerwatch"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

func (a *app) newConsumerSampler() *consumerwatch.Sampler {
	watcher := waits.NewWatcher(a.cfg)
	return &consumerwatch.Sampler{Config: a.cfg, Watcher: watcher, Log: a.log,
		Topics: overview.NewTopicFinder(a.cfg, a.traffic, watcher.Groups, a.withOpenTable)}
}

// withOpenTable waits a moment for a relay that is starting, but not for a database that is down.
func (a *app) withOpenTable(ctx context.Context, use func(store.Queue) error) error {
	for limit := time.Now().Add(time.Second); ; {
		if table := a.table.Load(); table != nil {
			return use(table.Queue())
		}
		if time.Now().After(limit) || !task.Sleep(ctx, 50*time.Millisecond) {
			return errNotRunning
		}
	}
}

// collector returns all the metrics of this outbox.
func (a *app) collector() prometheus.Collector {
	all := prometheus.NewRegistry()
	all.MustRegister(a.metrics.Collector(), a.consumers)
	return all
}
