package ops

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/store"
)

// TopicWarning says so if Kafka is configured, answers soon, and has no such topic that the relay would not create.
func TopicWarning(ctx context.Context, cfg *store.Target, topic string) string {
	if topic == "" || cfg.Relay.CreateTopics.Partitions != 0 || !errors.Is(FindTopic(ctx, cfg, topic), kerr.UnknownTopicOrPartition) {
		return ""
	}
	return "topic " + topic + " does not exist; check its name, or create it first"
}

// FindTopic returns nil if Kafka is configured, answers soon, and has the topic.
func FindTopic(ctx context.Context, cfg *store.Target, topic string) error {
	if len(cfg.Kafka) == 0 {
		return errors.New("no Kafka cluster is configured")
	}
	ctx, cancel := context.WithTimeout(ctx, TimeLimit(2*time.Second))
	defer cancel()
	return cfg.Cluster.WithClient(ctx, func(client *kgo.Client) error {
		_, err := topicread.New(ctx, client, topic)
		return err
	})
}
