package waits

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
)

// Watcher looks at the consumers of one outbox, and remembers what one look cannot show. It is safe for concurrent use.
type Watcher struct {
	Groups *ops.Groups
	cfg    *store.Target
	unread unreadTimes

	mu       sync.Mutex
	assigned map[string]kadm.TopicsSet // It holds the last stable assignment of each declared group.
	assumed  map[string][]string       // It holds the topics that have counted for a declared group because they fit a template.
	replays  map[string]unreadReplays  // The key is a group.
}

// NewWatcher makes no request.
func NewWatcher(cfg *store.Target) *Watcher {
	return &Watcher{Groups: ops.NewGroups(cfg), cfg: cfg, assigned: map[string]kadm.TopicsSet{}, assumed: map[string][]string{},
		replays: map[string]unreadReplays{}}
}

// Find returns the waits of groups in their Topics, and the delay of the declared ones in the outbox's own topics.
// The error says why the list is partial.
func (w *Watcher) Find(ctx context.Context, client *kgo.Client, groups []ops.ConsumerGroup, own ops.Topics) (List, error) {
	s := w.survey(ctx, client, groups, own, time.Now())
	return List{Waits: s.waits, Partial: s.err != nil, Declared: s.declared}, s.err
}

// MaxDelay returns consumers.max_delay, or its default in a Config that a program has built without it.
func (w *Watcher) MaxDelay() time.Duration {
	return cmp.Or(w.cfg.Consumers.MaxDelay, config.Default().Consumers.MaxDelay)
}

func (w *Watcher) declares(group string) bool { return slices.Contains(w.cfg.Consumers.Groups, group) }

// Declared returns the declared groups, with their offsets in the topics on which they are watched.
func (w *Watcher) Declared(ctx context.Context, client *kgo.Client, own ops.Topics) []ops.ConsumerGroup {
	w.mu.Lock()
	for _, topics := range w.assumed {
		own.Known = union(own.Known, topics)
	}
	w.mu.Unlock()
	return w.Groups.Declared(ctx, client, own)
}

// steady judges a group that is rebalancing or has stopped by its last assignment, unless that had none of the topics.
func (w *Watcher) steady(group string, m membership, topics []string) membership {
	w.mu.Lock()
	defer w.mu.Unlock()
	if m.assigned == nil {
		m.assigned = w.assigned[group]
	} else if len(m.assigned) > 0 && slices.ContainsFunc(topics, m.mayRead) {
		w.assigned[group] = m.assigned
	}
	return m
}

// assume adds the topics that it was given before. Where rows need not stay, an event on one topic says nothing about the others.
func (w *Watcher) assume(group string, topics []string) []string {
	if w.cfg.Relay.AfterSend == "mark" {
		return topics
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.assumed[group] = union(w.assumed[group], topics)
	return w.assumed[group]
}

func union(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}
