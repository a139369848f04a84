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
	properties, problems, _ := kafka.Parse(KafkaProperties(cfg))
	if cfg.Relay.Claim != relay.ClaimLanes || len(problems) > 0 {
		return cfg
	}
	cluster, err := kafka.NewCluster(properties, kafka.Options{})
	if err != nil {
		return cfg
	}
	defer cluster.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	client, err := cluster.Client(kgo.WithContext(ctx), kgo.RequestRetries(1))
	if err != nil {
		return cfg
	}
	defer client.Close()
	name := relay.ControlTopic(cfg.Outbox.Name)
	topics, _ := kadm.NewClient(client).ListTopics(ctx, name)
	if adopted := *cfg; adopted.AdoptLanes(len(topics[name].Partitions)) {
		return &adopted
	}
	return cfg
}
