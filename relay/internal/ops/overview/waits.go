package overview

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

const (
	// maxGroupWaits leaves room for the other groups when an outage holds up every key of one.
	maxGroupWaits    = 10
	consumersWaiting = "consumers_waiting"
)

// Watcher returns what has watched the groups' offsets for the overview, so that other pages need not start again.
func (m *Monitor) Watcher() *waits.Watcher { return &m.watcher }

// readWaits is apart from readConsumers, which reads whole dead-letter topics and so cannot be repeated as often.
func (m *Monitor) readWaits(ctx context.Context) (list waits.List, err error) {
	m.backlog.await() // The backlog gets the connection first.
	topics := m.Topics(ctx)
	err = m.queryKafka(ctx, func(client *kgo.Client) error {
		groups, err := ops.ConsumerGroups(ctx, kadm.NewClient(client), func(topic string) bool { return slices.Contains(topics, topic) })
		if err != nil && len(groups) == 0 {
			return err
		}
		list, _ = m.watcher.Find(ctx, client, groups)
		list.Partial = list.Partial || err != nil
		return nil
	})
	shown, total := map[string]int{}, 0
	list.Waits = slices.DeleteFunc(waits.Condense(list.Waits), func(w waits.Wait) bool {
		if shown[w.Group]++; shown[w.Group] > maxGroupWaits || total == maxLagRows {
			list.Partial = true
			return true
		}
		total++
		return false
	})
	return list, err
}
