package binding

import (
	"context"
	"encoding/json"

	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/progress"
	"github.com/postrider/postrider/relay/internal/db/position"
)

// ledger implements position.Ledger with the binding record alone, so it needs no access to the consumer group.
type ledger struct{ guard *Guard }

func (l ledger) Load(ctx context.Context) (b position.Binding, err error) {
	topic := l.guard.topic
	if err := topic.Open(ctx); err != nil {
		return b, topic.ExplainForbidden(err)
	}
	stored, err := topic.LastHeader(ctx, progress.BindingKey, control.LastStable)
	if json.Unmarshal(stored, &b) != nil {
		b = position.Binding{} // A missing or damaged record leaves the name free.
	}
	return b, topic.ExplainForbidden(err)
}

func (l ledger) Save(ctx context.Context, b position.Binding) error { return l.guard.write(ctx, b) }

func (l ledger) Refuse(b position.Binding) error {
	return l.guard.refusal(comparison{Inheritance: position.Inheritance{Relation: position.Copy}, bound: b})
}
