package kafka

import (
	"context"
	"encoding/json"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/db/position"
)

// ledger implements position.Ledger with the binding record alone, so it needs no access to the consumer group.
type ledger struct{ g *Group }

func (l ledger) Load(ctx context.Context) (b position.Binding, err error) {
	defer func() {
		if forbidden(err) && relay.AsSetup(err) == nil {
			err = l.g.setup(err)
		}
	}()
	topic, err := l.g.controlTopic(ctx)
	if err == nil {
		err = l.g.checkRights(topic)
	}
	if err != nil {
		return b, err
	}
	l.g.mu.Lock()
	l.g.topicID = topic.ID
	l.g.mu.Unlock()
	stored, err := l.g.lastHeader(ctx, bindingLane, bindingKey, toTheStable)
	if json.Unmarshal(stored, &b) != nil {
		b = position.Binding{} // A missing or damaged record leaves the name free.
	}
	return b, err
}

func (l ledger) Save(ctx context.Context, b position.Binding) error { return l.g.writeBinding(ctx, b) }

func (l ledger) Refuse(b position.Binding) error {
	return l.g.refusal(standing{Inheritance: position.Inheritance{Relation: position.Copy}, bound: b})
}
