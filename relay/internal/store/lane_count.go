package store

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
)

// WithLanes returns the configuration with the lane count of its control topic, where config.AdoptLanes allows that.
// It returns cfg itself if nothing changes or Kafka does not say; joining the group then reports any mismatch.
func WithLanes(ctx context.Context, cfg *config.Config) *config.Config {
	adopted := *cfg
	if cfg.Relay.Claim == relay.ClaimLanes && adopted.AdoptLanes(func() int { return controlPartitions(ctx, cfg) }) {
		return &adopted
	}
	return cfg
}

// controlPartitions returns 0 if there is no control topic or no answer.
func controlPartitions(ctx context.Context, cfg *config.Config) (n int) {
	_ = askKafka(ctx, cfg, 5*time.Second, func(ctx context.Context, admin *kadm.Client) error {
		name := relay.ControlTopic(cfg.Outbox.Name)
		topics, err := admin.ListTopics(ctx, name)
		n = len(topics[name].Partitions)
		return err
	})
	return n
}

// NeverRelayed reports whether Kafka says that the outbox has no control topic.
func NeverRelayed(ctx context.Context, cfg *config.Config) (never bool) {
	_ = askKafka(ctx, cfg, 5*time.Second, func(ctx context.Context, admin *kadm.Client) error {
		name := relay.ControlTopic(cfg.Outbox.Name)
		topics, err := admin.ListTopics(ctx, name)
		never = errors.Is(topics[name].Err, kerr.UnknownTopicOrPartition)
		return err
	})
	return never
}
