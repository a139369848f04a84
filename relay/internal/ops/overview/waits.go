package overview

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops/waits"
)

const (
	// maxGroupWaits leaves room for the other groups when an outage holds up every key of one.
	maxGroupWaits    = 10
	consumersWaiting = "consumers_waiting"
)

// Watcher returns what has watched the groups' offsets for the overview, so that other pages need not start again.
func (m *Monitor) Watcher() *waits.Watcher { return m.o.Watcher }

// listedSince is how old a listing of all groups may be. Meanwhile the samples ask only for those that it has found.
func listedSince() time.Time { return time.Now().Add(-15 * time.Second) }

// readWaits is apart from readConsumers, which only viewers need.
func (m *Monitor) readWaits(ctx context.Context) (list waits.List, err error) {
	m.backlog.await() // The backlog gets the connection first.
	own := m.Topics(ctx, listedSince())
	err = m.queryKafka(ctx, func(client *kgo.Client) error {
		groups, err := m.o.Watcher.Groups.Current(ctx, client, listedSince(), own.Known, m.o.Config.Consumers.Groups)
		if err != nil && len(groups) == 0 {
			return err
		}
		groups = m.withNewGroups(ctx, client, groups, own.Known)
		list, _ = m.o.Watcher.Find(ctx, client, groups, own)
		list.Partial = list.Partial || err != nil
		m.addReplays(ctx, client, &list, groups)
		return nil
	})
	shown, total := map[string]int{}, 0
	list.Waits = slices.DeleteFunc(waits.Condense(list.Waits), func(w waits.Wait) bool {
		if shown[w.Group]++; shown[w.Group] > maxGroupWaits || total == maxLagRows {
			list.Partial, list.Cut = true, true
			return true
		}
		total++
		return false
	})
	return list, err
}
