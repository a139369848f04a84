package app

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/copytopic"
	"github.com/postrider/postrider/relay/internal/broker/conn"
)

// createDeadLetterTopic runs before the sink would create that topic with the broker's default size limit, which an
// event that was rejected as too large exceeds as well.
func (a *app) createDeadLetterTopic(ctx context.Context) {
	name, create := a.cfg.Relay.Retry.DeadLetterTopic, a.cfg.TopicCreation()
	if name == "" || create == (conn.CreateTopics{}) {
		return
	}
	within, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	err := a.kafka.WithClient(within, func(client *kgo.Client) error {
		return copytopic.Create(within, client, name, cmp.Or(create.Partitions, -1), cmp.Or(create.ReplicationFactor, -1))
	})
	switch {
	case err == nil:
		a.log.Info("topic created", "topic", name)
	case ctx.Err() == nil && !errors.Is(err, kerr.TopicAlreadyExists):
		a.log.Warn("cannot create the dead-letter topic; check that it exists and that its max.message.bytes fits the largest event",
			"topic", name, "error", err.Error())
	}
}
