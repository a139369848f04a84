package ops

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/broker/topicread"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/kafka"
)

// OpenCluster returns the configured cluster, with the current credentials. The caller closes it.
func OpenCluster(cfg *config.Config) (*kafka.Cluster, error) {
	properties, problems, _ := kafka.Parse(store.KafkaProperties(cfg))
	if len(problems) > 0 {
		return nil, fmt.Errorf("kafka.%s: %s", problems[0].Property, problems[0].Reason)
	}
	return kafka.NewCluster(properties, kafka.Options{})
}

// TopicWarning says so if Kafka is configured, answers soon, and has no such topic that the relay would not create.
func TopicWarning(ctx context.Context, cfg *config.Config, topic string) string {
	if topic == "" || cfg.Relay.CreateTopics.Partitions != 0 || !errors.Is(FindTopic(ctx, cfg, topic), kerr.UnknownTopicOrPartition) {
		return ""
	}
	return "topic " + topic + " does not exist; check its name, or create it first"
}

// FindTopic returns nil if Kafka is configured, answers soon, and has the topic.
func FindTopic(ctx context.Context, cfg *config.Config, topic string) error {
	if len(cfg.Kafka) == 0 {
		return errors.New("no Kafka cluster is configured")
	}
	ctx, cancel := context.WithTimeout(ctx, TimeLimit(2*time.Second))
	defer cancel()
	return WithClient(ctx, cfg, func(ctx context.Context, _ *kafka.Cluster, client *kgo.Client) error {
		_, err := topicread.New(ctx, client, topic)
		return err
	})
}

// WithClient calls use with a client of the configured cluster, and then closes both.
func WithClient(ctx context.Context, cfg *config.Config, use func(context.Context, *kafka.Cluster, *kgo.Client) error) error {
	cluster, err := OpenCluster(cfg)
	if err != nil {
		return err
	}
	defer cluster.Close()
	client, err := cluster.Client(kgo.WithContext(ctx))
	if err != nil {
		return err
	}
	defer client.Close()
	return use(ctx, cluster, client)
}
