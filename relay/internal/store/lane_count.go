package store

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/postrider/postrider/relay/internal/event"
)

// WithLanes returns the configuration with the lane count of its control topic, where config.AdoptLanes allows that.
// It returns cfg itself if nothing changes or Kafka does not say; joining the group then reports any mismatch.
func WithLanes(ctx context.Context, cfg *Target) *Target {
	adopted := *cfg
	if cfg.Relay.Claim == event.ClaimLanes && adopted.AdoptLanes(func() int { return CountLanes(ctx, cfg) }) {
		return &adopted
	}
	return cfg
}

// CountLanes returns the partitions of the control topic, or 0 if Kafka does not answer.
func CountLanes(ctx context.Context, cfg *Target) (lanes int) {
	_ = askAdmin(ctx, cfg, 5*time.Second, func(ctx context.Context, admin *kadm.Client) error {
		name := event.ControlTopic(cfg.Outbox.Name)
		topics, err := admin.ListTopics(ctx, name)
		lanes = len(topics[name].Partitions)
		return err
	})
	return lanes
}
