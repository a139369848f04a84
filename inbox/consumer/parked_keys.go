package consumer

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/inbox/txn"
	"github.com/postrider/postrider/internal/kafka"
)

// parkedIn returns what this member remembers of a topic's parked keys.
func (a *applier) parkedIn(topic string) *backlog.ParkedKeys {
	keys, found := a.parkedByTopic.Load(topic)
	if !found {
		keys, _ = a.parkedByTopic.LoadOrStore(topic, &backlog.ParkedKeys{})
	}
	return keys.(*backlog.ParkedKeys)
}

// parkedKeys returns a topic's parked keys, and at most one more than a member remembers.
func (a *applier) parkedKeys(ctx context.Context, topic string) ([]string, error) {
	if a.holds() {
		return nil, nil
	}
	return a.parked.Keys(ctx, topic)
}

// loadParked prepares a topic for a new partition.
func (a *applier) loadParked(ctx context.Context, topic string) error {
	if a.holds() {
		return nil
	}
	if err := a.parked.RemoveApplied(ctx, topic); err != nil {
		return err
	}
	return a.parkedIn(topic).Load(func() ([]string, error) { return a.parkedKeys(ctx, topic) })
}

// freeKeys makes one lookup for a batch's keys in each topic that has too many parked ones to remember, or for those of a backfill,
// and returns the keys that have no row. If that fails, each event looks for itself.
func (a *applier) freeKeys(runs []kafka.Run) (free map[[2]string]bool) {
	asked := map[string][]string{}
	for _, r := range runs {
		for _, it := range r.Deliveries {
			if topic := r.From.At.Topic; it.Origin != nil && !a.holds() {
				asked[*it.Origin] = append(asked[*it.Origin], inbox.KeyText(it.Record.Key))
			} else if it == r.Deliveries[0] && a.parkedIn(topic).Overflows() {
				asked[topic] = append(asked[topic], inbox.KeyText(it.Record.Key))
			}
		}
	}
	if len(asked) == 0 {
		return nil
	}
	free = map[[2]string]bool{}
	a.noticeOutage(runs[0].From.Ctx, a.pool.Run(runs[0].From.Ctx, nil, func(ctx context.Context, _ *txn.Tx) error {
		for topic, keys := range asked {
			if err := a.refreshParked(ctx, topic, time.Time{}); err != nil { // Only that ends the overflow.
				return err
			}
			parked, err := a.parked.Among(ctx, topic, keys)
			if err != nil {
				return err
			}
			for _, key := range keys {
				free[[2]string{topic, key}] = !slices.Contains(parked, key)
			}
		}
		return nil
	}))
	return free
}

func (a *applier) refreshParked(ctx context.Context, topic string, since time.Time) error {
	return a.parkedIn(topic).Refresh(since, func() ([]string, error) { return a.parkedKeys(ctx, topic) })
}
