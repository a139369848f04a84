package blocked

import (
	"context"

	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// The states that Locate gives to events. Their key's state stays as it is.
const (
	Recoverable = "recoverable" // Kafka has its closed dead letter, or its original record
	Undone      = "undone"      // it was discarded, but this database lacks the discard
)

// Locate searches Kafka for the lost and the discarded events of keys that List returned, so that a preview shows what Release will do.
// The events that stay Lost are those that it gives up.
func (g *Group) Locate(ctx context.Context, keys []Key) error {
	topic, err := deadletters.New(g.Cluster, g.DeadTopic)
	if err != nil {
		return err
	}
	defer topic.Close()
	for _, k := range keys {
		copies, err := g.copies(ctx, topic, k)
		if err != nil {
			return err
		}
		for i, e := range k.Events {
			if c := copies[e.ID]; c != nil && c.Do == deadletters.Discarded {
				k.Events[i].State = Undone
			} else if c != nil {
				k.Events[i].State = Recoverable
			}
		}
	}
	return nil
}

func (g *Group) copies(ctx context.Context, topic *deadletters.Topic, k Key) (map[string]*deadletters.Copy, error) {
	var lost, open []deadletters.Original
	for _, e := range k.Events {
		switch o := (deadletters.Original{EventID: e.ID, Topic: k.Topic, Partition: e.Partition, Offset: e.Offset}); {
		case e.ID == "" || e.State == Retrying:
		case e.State == Dead || e.State == orphan:
			open = append(open, o)
		default:
			lost = append(lost, o)
		}
	}
	return topic.Recover(ctx, g.Name, k.Key, lost, open)
}
