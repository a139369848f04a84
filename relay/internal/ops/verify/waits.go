package verify

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/ops/waits"
)

// These values of Group.Waiting say how a wait concerns the traced event.
const (
	WaitsItself   = "itself"
	WaitsBehind   = "behind"    // An earlier event of its key, or its whole partition, waits.
	OtherKeyWaits = "other-key" // That holds the offset back, so the event may have been applied.
)

// traceWaits adds what the groups of the traces are waiting for.
func (c *Checker) traceWaits(ctx context.Context, sent []*Trace, groups []ops.ConsumerGroup, watcher *waits.Watcher) error {
	var topics []string
	for _, t := range sent {
		if t.Record.Position != nil {
			topics = append(topics, t.Record.Topic)
		}
	}
	list, err := watcher.Find(ctx, c.client, ops.Reading(groups, topics), ops.Topics{Known: topics})
	slices.SortStableFunc(list.Waits, func(a, b waits.Wait) int { return cmp.Compare(a.Offset, b.Offset) })
	for _, t := range sent {
		if len(list.Waits) > 0 && t.Record.Position != nil {
			key := c.keyAt(ctx, *t.Record.Position)
			for i := range t.Groups {
				t.Groups[i].relate(list.Waits, t, key)
			}
		}
	}
	return err
}

// relate chooses the wait that concerns the event most. The waits are in offset order.
func (g *Group) relate(all []waits.Wait, t *Trace, key string) {
	at := t.Record.Position
	for _, w := range all {
		before := w.Topic == at.Topic && w.Partition == at.Partition && w.Offset <= at.Offset
		copiedBefore := w.Origin == at.Topic && w.Key != "" && w.OriginOffset < at.Offset && !w.Skipped
		switch {
		case w.Group != g.Group:
		case before && w.Offset == at.Offset, w.EventID == t.EventID:
			g.Waiting, g.Wait = WaitsItself, &w
			return
		case before && w.WholePartition(), (before || copiedBefore) && w.Key == key && w.Behind > 0:
			g.Waiting, g.Wait = WaitsBehind, &w
		case before && g.Wait == nil:
			g.Waiting, g.Wait = OtherKeyWaits, &w
		}
	}
}

// keyAt returns a record's key as a wait spells it, or "" if the record is gone.
func (c *Checker) keyAt(ctx context.Context, at Position) (key string) {
	if t, err := c.topic(ctx, at.Topic); err == nil && at.Offset < t.extents[at.Partition].To {
		_ = t.Read(ctx, at.Partition, topicread.Extent{From: at.Offset, To: at.Offset + 1}, func(r *kgo.Record) error {
			key = inbox.KeyText(r.Key)
			return nil
		})
	}
	return key
}
