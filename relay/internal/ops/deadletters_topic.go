package ops

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/position/offsetmeta"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// AnnouncedTopics returns the dead-letter topics that a group's committed offsets name, the most frequent first.
// There are several after a change of name, and none if the consumer predates the announcement.
func AnnouncedTopics(offsets kadm.OffsetResponses) []string {
	partitions := map[string]int{}
	offsets.Each(func(o kadm.OffsetResponse) {
		if r, _ := offsetmeta.Decode(o.Metadata); r.DeadLetterTopic != "" {
			partitions[r.DeadLetterTopic]++
		}
	})
	return slices.SortedFunc(maps.Keys(partitions), func(a, b string) int { return cmp.Or(partitions[b]-partitions[a], cmp.Compare(a, b)) })
}

// DeadLetterTopic returns the topic that the group announces, or else the default.
func (g ConsumerGroup) DeadLetterTopic() string {
	offsets := maps.Clone(g.Offsets)
	if len(g.Topics) > 0 { // Another consumer in the group may read its other topics, with settings of its own.
		maps.DeleteFunc(offsets, func(topic string, _ map[int32]kadm.OffsetResponse) bool { return !slices.Contains(g.Topics, topic) })
	}
	return append(AnnouncedTopics(offsets), deadletters.TopicOf(g.Name))[0]
}

// FindDeadLetterTopic is DeadLetterTopic for a group's name. A user who may not describe the group gets the default.
func FindDeadLetterTopic(ctx context.Context, cluster deadletters.Clients, group string) string {
	g := ConsumerGroup{Name: group}
	if client, err := cluster.Client(kgo.WithContext(ctx)); err == nil {
		defer client.Close()
		g.Offsets, _ = kadm.NewClient(client).FetchOffsets(ctx, group)
	}
	return g.DeadLetterTopic()
}
