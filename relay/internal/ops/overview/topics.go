package overview

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
)

const topicsRefresh = 5 * time.Minute

// TopicFinder adds the topics that the outbox's rows show to those that a Traffic has seen.
type TopicFinder struct {
	cfg       *store.Target
	traffic   *Traffic
	groups    *ops.Groups
	withStore func(context.Context, func(store.Queue) error) error

	turn     chan struct{} // It guards read, and makes callers wait for a lookup in progress.
	read     time.Time
	complete atomic.Bool
}

// Candidates returns the groups whose dead letters may lead to more topics.
type Candidates func(context.Context, *kgo.Client, ops.Topics) []ops.ConsumerGroup

// NewTopicFinder makes no query.
func NewTopicFinder(cfg *store.Target, traffic *Traffic, groups *ops.Groups, withStore func(context.Context, func(store.Queue) error) error) *TopicFinder {
	return &TopicFinder{cfg: cfg, traffic: traffic, groups: groups, withStore: withStore, turn: make(chan struct{}, 1)}
}

// Topics returns those that the configuration names, a relay has published to, or the outbox's rows are routed to.
func (f *TopicFinder) Topics(ctx context.Context, candidates Candidates) ops.Topics {
	f.traffic.mergeTopics(ops.ConfiguredTopics(&f.cfg.Config).Routed)
	select {
	case f.turn <- struct{}{}:
		defer func() { <-f.turn }()
		if time.Since(f.read) > topicsRefresh && f.readRows(ctx, candidates) && ctx.Err() == nil {
			f.read = time.Now()
		}
	case <-ctx.Done():
	}
	return f.known()
}

func (f *TopicFinder) known() ops.Topics {
	return ops.Topics{Known: f.traffic.mergeTopics(nil), Partial: !f.complete.Load()}
}

// readRows reports false if the database failed. Running out of time is no failure, or a slow table would be
// queried by every request.
func (f *TopicFinder) readRows(ctx context.Context, candidates Candidates) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(lookupTimeout))
	defer cancel()
	f.withEvents(ctx, func(browse ops.Browse) {
		recent, err := ops.RecentTopics(ctx, &f.cfg.Config, browse, lookupTimeout/3)
		f.traffic.mergeTopics(recent.Known)
		if done = err == nil; done {
			f.complete.Store(!recent.Partial)
			f.followDeadLetters(ctx, browse, candidates)
		}
	})
	return done || ctx.Err() != nil
}

func (f *TopicFinder) followDeadLetters(ctx context.Context, browse ops.Browse, candidates Candidates) {
	_ = f.cfg.Cluster.WithClient(ctx, func(client *kgo.Client) error { // The caller's next request meets the same error.
		own := f.known()
		f.traffic.mergeTopics(f.groups.DeadLetteredTopics(ctx, client, browse, own.Known, candidates(ctx, client, own)))
		return nil
	}, kgo.RetryTimeout(2*time.Second))
}

// withEvents does not call use if the table cannot be opened: the other topics are useful without the database.
func (f *TopicFinder) withEvents(ctx context.Context, use func(ops.Browse)) {
	if !f.cfg.LogOnly() {
		use(func(ctx context.Context, filter event.Filter, w sqlstore.Window) (page sqlstore.Listing, err error) {
			err = f.withStore(ctx, func(queue store.Queue) (err error) {
				page, err = queue.SQL().Browse(ctx, filter, w)
				return err
			})
			return page, err
		})
	} else if outbox, err := store.Open(ctx, f.cfg, store.Read); err == nil { // the relay's store has only parked events
		defer func() { _ = outbox.Close() }()
		use(ops.BrowseRows(&f.cfg.Config, outbox))
	}
}

// Topics returns the outbox's topics. If it needs a listing of the groups, it reuses one that is newer than since.
func (m *Monitor) Topics(ctx context.Context, since time.Time) ops.Topics {
	return m.topics.Topics(ctx, func(ctx context.Context, client *kgo.Client, own ops.Topics) []ops.ConsumerGroup {
		return m.o.Watcher.Groups.OfOtherTopics(ctx, client, since, own.Known)
	})
}

// FindTopicsOf looks for the outbox's topics among a group's dead-letter records, and reports whether Topics has grown.
func (m *Monitor) FindTopicsOf(ctx context.Context, since time.Time, group string) bool {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(2*lookupTimeout))
	defer cancel()
	before := len(m.topics.known().Known)
	m.topics.withEvents(ctx, func(browse ops.Browse) {
		m.topics.followDeadLetters(ctx, browse, func(ctx context.Context, client *kgo.Client, own ops.Topics) []ops.ConsumerGroup {
			return slices.DeleteFunc(m.o.Watcher.Groups.OfOtherTopics(ctx, client, since, own.Known), func(g ops.ConsumerGroup) bool { return g.Name != group })
		})
	})
	return len(m.topics.known().Known) > before
}
