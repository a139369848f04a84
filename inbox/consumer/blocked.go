package consumer

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer/internal/keyqueue"
	"github.com/postrider/postrider/inbox/consumer/internal/wait"
)

// monitor runs beside each Kafka client. It checks the topics' retention, and calls Hooks.Blocked every five seconds.
func (a *applier) monitor(ctx context.Context, client *kgo.Client) {
	a.compareRetention(ctx, client)
	for ; a.Hooks.Blocked != nil && ctx.Err() == nil; wait.For(ctx.Done(), 5*time.Second) {
		for _, topic := range a.Topics {
			if keys, err := a.countBlocked(ctx, topic); err == nil { // A database outage is reported elsewhere.
				a.Hooks.Blocked(a.Group, topic, keys)
			}
		}
	}
}

func (a *applier) countBlocked(ctx context.Context, topic string) (int, error) {
	switch {
	case a.holds():
		return a.health.Count(problemHeld(topic)), nil
	case a.OnFailure == Skip:
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	keys, err := a.parkedKeys(ctx, topic)
	keys = slices.DeleteFunc(keys, func(key string) bool { return key == "" }) // Events without a key block nothing.
	return min(len(keys), keyqueue.MaxParkedKeys), err
}
