// Package consumerwatch samples the declared consumer groups in the background, and exports the result as metrics.
package consumerwatch

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/ops/waits"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	interval       = 30 * time.Second
	offsetsTimeout = 15 * time.Second
)

// Sampler is a prometheus.Collector. A scrape only reads its latest sample, so Kafka cannot slow one down.
type Sampler struct {
	Config  *store.Target
	Watcher *waits.Watcher
	Topics  *overview.TopicFinder
	Log     *slog.Logger

	latest  atomic.Pointer[waits.List]
	stopped []string // These groups have been logged as not running.
}

// Run samples until ctx ends. Without declared groups, it returns at once.
func (s *Sampler) Run(ctx context.Context) {
	if len(s.Config.Consumers.Groups) == 0 {
		return
	}
	defer s.latest.Store(nil) // An old sample would hide what has happened since.
	task.Repeat(0, func(ctx context.Context) time.Duration {
		if list := s.sample(ctx); ctx.Err() == nil {
			s.logChanges(s.latest.Swap(&list), list)
		}
		return max(time.Second, min(interval, s.Watcher.MaxDelay()/2))
	})(ctx)
}

// Stopped looks once, and returns the declared groups that are not running. It is for a command, so it gives up soon.
func Stopped(ctx context.Context, cfg *store.Target, table store.Queue) []string {
	if len(cfg.Consumers.Groups) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(5*time.Second))
	defer cancel()
	s := &Sampler{Config: cfg, Watcher: waits.NewWatcher(cfg)}
	s.Topics = overview.NewTopicFinder(cfg, overview.NewTraffic(), s.Watcher.Groups, func(_ context.Context, use func(store.Queue) error) error { return use(table) })
	return s.sample(ctx).Stopped()
}

func (s *Sampler) sample(ctx context.Context) (list waits.List) {
	own := s.Topics.Topics(ctx, s.Watcher.Declared)
	err := s.Config.Cluster.WithClient(ctx, func(client *kgo.Client) error {
		fetching, cancel := context.WithTimeout(ctx, ops.TimeLimit(offsetsTimeout))
		defer cancel()
		list, _ = s.Watcher.Find(ctx, client, s.Watcher.Declared(fetching, client, own), own) // Each group has its own error.
		return nil
	}, kgo.DisableClientMetrics(), kgo.RetryTimeout(3*time.Second))
	if err != nil {
		for _, group := range slices.Compact(slices.Sorted(slices.Values(s.Config.Consumers.Groups))) {
			list.Declared = append(list.Declared, &waits.Declared{Group: group, Unchecked: err.Error(), Cause: err.Error()})
		}
	}
	return list
}

// logChanges relies on every sample having the same groups in the same order.
func (s *Sampler) logChanges(before *waits.List, now waits.List) {
	for i, g := range now.Declared {
		wasChecked := before == nil || before.Declared[i].Unchecked == ""
		if wasChecked && g.Unchecked != "" {
			s.Log.Warn("cannot check a group in consumers.groups", "group", g.Group, "error", g.Cause, "hint", g.Fix)
		} else if !wasChecked && g.Unchecked == "" {
			s.Log.Info("a group in consumers.groups is now checked", "group", g.Group)
		}
		s.logStop(g, now)
		var known *waits.Deleted
		if before != nil {
			known = before.Declared[i].Deleted
		}
		if g.Deleted != nil && (known == nil || g.Deleted.Warning && !known.Warning) {
			log := s.Log.Info
			if g.Deleted.Warning {
				log = s.Log.Warn
			}
			log("a group in consumers.groups may have lost events", "group", g.Group, "reason", g.Deleted.String(), "hint", waits.DeletedRemedy)
		}
	}
}

// logStop warns once for each stop. A sample that fails, or a consumer that keeps crashing, does not begin a new one.
func (s *Sampler) logStop(g *waits.Declared, now waits.List) {
	late := slices.ContainsFunc(now.Waits, func(w waits.Wait) bool { return w.Group == g.Group && w.Problem })
	switch at := slices.Index(s.stopped, g.Group); {
	case at < 0 && slices.Contains(now.Stopped(), g.Group):
		s.stopped = append(s.stopped, g.Group)
		s.Log.Warn("a group in consumers.groups is not running, and events wait for it", "group", g.Group, "hint", waits.StoppedRemedy)
	case at >= 0 && !late && g.Unchecked == "":
		s.stopped = slices.Delete(s.stopped, at, at+1)
		s.Log.Info("a group in consumers.groups that had stopped has caught up", "group", g.Group)
	}
}

// Problem says in a few words what the latest sample has found, or returns "".
func (s *Sampler) Problem() string {
	switch list := s.latest.Load(); {
	case list == nil:
	case len(list.Stopped()) > 0:
		return "a monitored consumer group is not running"
	case list.HasProblem():
		return "a monitored consumer group is not applying some events"
	case list.DeletedWarning() != "":
		return "a monitored consumer group may have lost events"
	case list.OpenDeadLetters() > 0:
		return "a monitored consumer group has open dead letters"
	case list.Unchecked() != "":
		return "a monitored consumer group cannot be checked"
	}
	return ""
}

var (
	delay = prometheus.NewDesc("outbox_consumer_delay_seconds",
		"Age of a monitored group's oldest unread record; 0 if it has none, or if the consumer reports a pause or RetryAfter.", []string{"group", "topic"}, nil)
	maxDelay = prometheus.NewDesc("outbox_consumer_max_delay_seconds",
		"The value of consumers.max_delay, with which the alert compares the delay.", nil, nil)
	deadLetters = prometheus.NewDesc("outbox_consumer_dead_letters",
		"A monitored group's dead letters from this outbox's topics that are neither replayed nor discarded.", []string{"group"}, nil)
	checked = prometheus.NewDesc("outbox_consumer_checked",
		"1 if a monitored group's delay and dead letters are known; 0 if it has no offsets, an ACL is missing or Kafka does not answer.", []string{"group"}, nil)
)

// Describe implements prometheus.Collector.
func (*Sampler) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{delay, maxDelay, deadLetters, checked} {
		ch <- d
	}
}

// Collect implements prometheus.Collector. It leaves out what is unknown, because a zero would look healthy.
func (s *Sampler) Collect(ch chan<- prometheus.Metric) {
	list := s.latest.Load()
	if list == nil {
		return
	}
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, labels...)
	}
	gauge(maxDelay, s.Watcher.MaxDelay().Seconds())
	for _, g := range list.Declared {
		for topic, seconds := range g.Delays {
			gauge(delay, seconds, g.Group, topic)
		}
		if g.DeadLetters != nil {
			gauge(deadLetters, float64(*g.DeadLetters), g.Group)
		}
		if g.Unchecked == "" {
			gauge(checked, 1, g.Group)
		} else {
			gauge(checked, 0, g.Group)
		}
	}
}
