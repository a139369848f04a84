package waits

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/config"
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
}

// NewWatcher makes no request.
func NewWatcher(cfg *store.Target) *Watcher {
	return &Watcher{Groups: ops.NewGroups(cfg), cfg: cfg, assigned: map[string]kadm.TopicsSet{}}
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

// steady bridges a rebalance, in which a topic that the group has left would otherwise count again.
func (w *Watcher) steady(group string, m membership) membership {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !m.none && m.assigned == nil {
		m.assigned = w.assigned[group]
	}
	w.assigned[group] = m.assigned
	return m
}
