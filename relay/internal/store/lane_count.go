package store

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/kafka"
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
func controlPartitions(ctx context.Context, cfg *config.Config) int {
	properties, problems, _ := kafka.Parse(KafkaProperties(cfg))
	if len(problems) > 0 {
		return 0
	}
	cluster, err := kafka.NewCluster(properties, kafka.Options{})
	if err != nil {
		return 0
	}
	defer cluster.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	client, err := cluster.Client(kgo.WithContext(ctx), kgo.RequestRetries(1))
	if err != nil {
		return 0
	}
	defer client.Close()
	name := relay.ControlTopic(cfg.Outbox.Name)
	topics, _ := kadm.NewClient(client).ListTopics(ctx, name)
	return len(topics[name].Partitions)
}
