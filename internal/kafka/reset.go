package kafka

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/wait"
)

// A reset is tried for about two seconds, which fits into lastCommitTimeout.
const resetAttempts, resetPause = 20, 100 * time.Millisecond

// resetOffsets commits the restarted partitions to their new topics. It waits out a rebalance, because it is usually the
// client's last commit, and the other members rejoin at this very time.
func (m *Member) resetOffsets(ctx context.Context, restarted map[TopicPartition]progress) (err error) {
	for attempt := 1; len(restarted) > 0; attempt++ {
		err = m.sendReset(ctx, restarted)
		rebalancing := errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.StaleMemberEpoch)
		if !rebalancing || attempt == resetAttempts || wait.For(ctx.Done(), resetPause) {
			break
		}
		maps.DeleteFunc(restarted, func(at TopicPartition, next progress) bool { return m.partition(at) != next.of })
	}
	return err
}

// sendReset builds the request itself. Since franz-go 1.22, the client refuses every commit for a topic that it has found
// recreated.
func (m *Member) sendReset(ctx context.Context, restarted map[TopicPartition]progress) error {
	client, request := m.client.Load(), kmsg.NewPtrOffsetCommitRequest()
	request.Group = m.Group
	request.MemberID, request.Generation = client.GroupMetadata()
	if instance, _ := client.OptValue(kgo.InstanceID).(string); instance != "" {
		request.InstanceID = &instance
	}
	names, byID := map[[16]byte]string{}, map[[16]byte][]kmsg.OffsetCommitRequestTopicPartition{}
	for at, next := range restarted {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = at.Partition, next.Offset, &next.metadata
		names[next.newTopicID], byID[next.newTopicID] = at.Topic, append(byID[next.newTopicID], p)
	}
	for id, partitions := range byID {
		request.Topics = append(request.Topics, kmsg.OffsetCommitRequestTopic{Topic: names[id], TopicID: id, Partitions: partitions})
	}
	response, err := request.RequestWith(ctx, client)
	if err != nil {
		return err
	}
	for i, t := range response.Topics { // Newer brokers answer by id.
		response.Topics[i].Topic = cmp.Or(t.Topic, names[t.TopicID])
	}
	return committed(restarted, response, nil)
}
