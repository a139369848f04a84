package overview

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

const replayReaders = 8

// addReplays adds the groups that have replays or a backfill to work through.
func (m *Monitor) addReplays(ctx context.Context, client *kgo.Client, list *waits.List, groups []ops.ConsumerGroup) {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(lookupTimeout))
	defer cancel()
	found := make([]waits.Replays, len(groups))
	var readers errgroup.Group
	readers.SetLimit(replayReaders)
	for i, g := range groups {
		readers.Go(func() (err error) {
			if g.Err == nil {
				found[i], err = m.o.Watcher.Replays(ctx, client, g, waits.IsNew(g) || list.HasGap(g.Name))
			}
			if ops.Refused(err) { // The ACL is optional.
				return nil
			}
			return err
		})
	}
	failed := readers.Wait() != nil
	list.Partial = list.Partial || failed
	list.Replays = slices.DeleteFunc(found, func(r waits.Replays) bool { return !r.Pending() })
	// A replay has closed dead letters, or may have failed again. Their old count must not pass for health.
	if n := int64(list.UnappliedReplays()); m.unapplied.Swap(n) != n {
		m.consumers.invalidate(true)
	}
}

// withNewGroups adds the groups that have no offsets on the topics yet, and may be getting their history.
func (m *Monitor) withNewGroups(ctx context.Context, client *kgo.Client, groups []ops.ConsumerGroup, topics []string) []ops.ConsumerGroup {
	ctx, cancel := context.WithTimeout(ctx, ops.TimeLimit(lookupTimeout))
	defer cancel()
	listed, _ := m.o.Watcher.Groups.List(ctx, client, listedSince()) // The caller has had its error.
	var names []string
	for _, g := range listed {
		if waits.IsNew(g) && !slices.ContainsFunc(groups, func(known ops.ConsumerGroup) bool { return known.Name == g.Name }) {
			names = append(names, g.Name)
		}
	}
	groups = slices.Concat(groups, m.o.Watcher.Groups.Named(ctx, client, names...))
	for i, g := range groups {
		if groups[i] = g.Within(topics); waits.IsNew(g) {
			groups[i].Topics = topics
		}
	}
	return groups
}
