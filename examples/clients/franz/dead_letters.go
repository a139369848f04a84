package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
)

// maxDeadLetterBytes is generous because a dead letter has more headers than its event, and may compress worse.
const maxDeadLetterBytes = 16 << 20

// createTopics creates the topics that are missing, with the partition count of one that exists.
func createTopics(ctx context.Context, client *kgo.Client, names ...string) error {
	admin := kadm.NewClient(client)
	topics, err := admin.ListTopics(ctx, names...)
	if err != nil {
		return fmt.Errorf("look up topics %s: %w", names, err)
	}
	partitions := int32(-1) // This selects the broker's default.
	var missing []string
	for _, name := range names {
		if topics.Has(name) {
			partitions = int32(len(topics[name].Partitions))
		} else {
			missing = append(missing, name)
		}
	}
	configs := map[string]*string{"cleanup.policy": new("delete"), "max.message.bytes": new(fmt.Sprint(maxDeadLetterBytes))}
	for _, name := range missing {
		if _, err := admin.CreateTopic(ctx, partitions, -1, configs, name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return fmt.Errorf("create topic %s: %w\ncreate %s yourself, with equal partition counts", name, err, names)
		}
	}
	return nil
}

func produce(ctx context.Context, client *kgo.Client, r inbox.Record) error {
	record := &kgo.Record{Topic: r.Topic, Key: r.Key, Value: r.Value}
	for _, h := range r.Headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.Name, Value: h.Value})
	}
	return client.ProduceSync(ctx, record).FirstErr()
}
