package format

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/format/registry"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
)

// The search for a key covers the ends of the busiest partitions. It widens, because an end may hold only markers,
// aborted records and those of other producers.
const (
	searchedPartitions = 16
	firstWindow        = 16
	lastWindow         = 1 << 16
)

// keyReader reads keys back from Kafka. That is rare, so it keeps no connection.
type keyReader struct{ kafka *cluster.Access }

// last implements registry.Options.LastKey.
func (k keyReader) last(ctx context.Context, topic string, accept func([]byte) bool) (key []byte, err error) {
	err = k.kafka.WithClient(ctx, func(client *kgo.Client) error {
		key, err = lastKey(ctx, client, topic, accept)
		return err
	})
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.InvalidTopicException):
		return nil, nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return nil, registry.ErrUnreadable
	default:
		return key, err
	}
}

func lastKey(ctx context.Context, client *kgo.Client, topic string, accept func([]byte) bool) (key []byte, _ error) {
	reader, err := topicread.New(ctx, client, topic)
	if err != nil {
		return nil, err
	}
	extents, err := reader.Committed(ctx)
	if err != nil {
		return nil, err
	}
	size := func(p int32) int64 { return extents[p].To - extents[p].From }
	partitions := slices.SortedFunc(maps.Keys(extents), func(a, b int32) int { return cmp.Or(cmp.Compare(size(b), size(a)), cmp.Compare(a, b)) })
	partitions = partitions[:min(len(partitions), searchedPartitions)]
	var newest time.Time
	for window := int64(firstWindow); key == nil && window <= lastWindow; window *= 16 {
		for _, p := range partitions {
			end := topicread.Extent{From: extents[p].To - min(window, size(p)), To: extents[p].To}
			err := reader.Read(ctx, p, end, func(r *kgo.Record) error {
				if !r.Timestamp.Before(newest) && accept(r.Key) {
					key, newest = bytes.Clone(r.Key), r.Timestamp
				}
				return nil
			})
			if err != nil {
				return nil, err
			}
		}
		partitions = partitions[:(len(partitions)+3)/4] // A wider window reads fewer of them, which bounds the bytes.
	}
	return key, nil
}
