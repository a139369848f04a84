// Package copytopic creates the topics that hold copies of records: dead-letter, retry and replay topics.
package copytopic

import (
	"context"
	"fmt"
	"maps"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/kafka/owntopic"
)

// MaxBytes is the largest batch that fits a broker's default request limit of 100 MiB.
const MaxBytes = 100<<20 - 4096

// Create creates a topic with as large a max.message.bytes as the cluster allows. The source topic's limit would
// not do: a copy has more headers, may compress worse, and that limit can be raised later. Partitions may be -1
// for the broker's default, and replication for owntopic's. A broker's refusal wraps its kerr error.
func Create(ctx context.Context, client kmsg.Requestor, name string, partitions int32, replication int16) error {
	return owntopic.Create(ctx, client, name, replication, func(r owntopic.Replication) error {
		return createLargest(ctx, client, name, partitions, r)
	})
}

// CreateKept is Create for a dead-letter topic, whose records never expire unless the cluster refuses that.
func CreateKept(ctx context.Context, client kmsg.Requestor, name string, partitions int32, replication int16) error {
	return owntopic.Create(ctx, client, name, replication, func(r owntopic.Replication) error {
		kept := owntopic.Replication{Factor: r.Factor, Configs: map[string]string{"retention.ms": "-1", "retention.bytes": "-1"}}
		maps.Copy(kept.Configs, r.Configs)
		if err := createLargest(ctx, client, name, partitions, kept); !owntopic.RefusesSettings(err) {
			return err
		}
		return createLargest(ctx, client, name, partitions, r)
	})
}

func createLargest(ctx context.Context, client kmsg.Requestor, name string, partitions int32, r owntopic.Replication) (err error) {
	// A cluster policy may cap the setting, and no request reveals the cap. 0 leaves it to the broker.
	for _, limit := range []int{MaxBytes, 20 << 20, 8 << 20, 2 << 20, 0} {
		topic := kmsg.NewCreateTopicsRequestTopic()
		topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, partitions, r.Factor
		// Compaction would keep only the last copy of each key.
		topic.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "cleanup.policy", Value: kmsg.StringPtr("delete")}}
		for key, value := range r.Configs {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
		}
		if limit > 0 {
			topic.Configs = append(topic.Configs,
				kmsg.CreateTopicsRequestTopicConfig{Name: "max.message.bytes", Value: kmsg.StringPtr(strconv.Itoa(limit))})
		}
		if err = create(ctx, client, topic); !owntopic.RefusesSettings(err) {
			break
		}
	}
	return err
}

func create(ctx context.Context, client kmsg.Requestor, topic kmsg.CreateTopicsRequestTopic) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.TimeoutMillis = 15_000
	request.Topics = append(request.Topics, topic)
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	if len(response.Topics) != 1 {
		return fmt.Errorf("the broker answered for %d topics instead of one", len(response.Topics))
	}
	result := response.Topics[0]
	if err = kerr.ErrorForCode(result.ErrorCode); err != nil && result.ErrorMessage != nil {
		return fmt.Errorf("%w: %s", err, *result.ErrorMessage)
	}
	return err
}
