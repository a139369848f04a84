package member

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer/internal/wait"
	"github.com/postrider/postrider/internal/copytopic"
)

// commitTimeout bounds one offset commit.
const commitTimeout = 10 * time.Second

// commitOften commits offsets while the consumer reads.
func (m *Member) commitOften(ctx context.Context) {
	for !wait.For(ctx.Done(), m.CommitInterval) {
		owned := m.Owned()
		m.commit(ctx, owned)
		for _, p := range owned {
			if m.OnLag != nil {
				m.OnLag(m.Group, p.At.Topic, p.At.Partition, p.Status().Lag)
			}
		}
	}
}

// commit saves the offsets that have moved. A failure stops nothing: either the next commit covers them, or the next
// owner finds the events in the inbox.
func (m *Member) commit(ctx context.Context, owned []*Partition) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	select {
	case m.commits <- struct{}{}:
		defer func() { <-m.commits }()
	case <-ctx.Done():
		return
	}
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for _, p := range owned {
		if offset, moved := p.progress(); moved && m.partition(p.At) == p { // A rebalance may have taken it meanwhile.
			if offsets[p.At.Topic] == nil {
				offsets[p.At.Topic] = map[int32]kgo.EpochOffset{}
			}
			offsets[p.At.Topic][p.At.Partition] = offset
		}
	}
	if len(offsets) == 0 {
		return
	}
	m.client.Load().CommitOffsetsSync(kgo.PreCommitFnContext(ctx, m.announce), offsets,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, err error) {
			m.committed(ctx, offsets, owned, response, err)
		})
}

// announce names the dead-letter topic in the offsets' metadata, so that operators' tools find it under any name.
func (m *Member) announce(request *kmsg.OffsetCommitRequest) error {
	if m.DeadLetterTopic == "" {
		return nil
	}
	metadata := copytopic.Announce(m.DeadLetterTopic)
	for _, topic := range request.Topics {
		for i := range topic.Partitions {
			topic.Partitions[i].Metadata = &metadata
		}
	}
	return nil
}

// committed reads the answer, partition by partition.
func (m *Member) committed(ctx context.Context, offsets map[string]map[int32]kgo.EpochOffset,
	owned []*Partition, response *kmsg.OffsetCommitResponse, err error,
) {
	for _, t := range cmp.Or(response, &kmsg.OffsetCommitResponse{}).Topics {
		for _, answer := range t.Partitions {
			at := TopicPartition{t.Topic, answer.Partition}
			if refused := kerr.ErrorForCode(answer.ErrorCode); refused != nil {
				err = errors.Join(err, fmt.Errorf("%s: %w", at, refused))
			} else if i := slices.IndexFunc(owned, func(p *Partition) bool { return p.At == at }); i >= 0 {
				owned[i].locked(func() { owned[i].committed = offsets[at.Topic][at.Partition].Offset })
			}
		}
	}
	switch {
	case err == nil:
		m.Health.Clear(problemOffsets)
	case ctx.Err() != nil && errors.Is(err, context.Canceled): // The member is stopping, and commits once more.
	case m.Health.Report(problemOffsets, fmt.Errorf("commit offsets: %w", err)):
		m.Log.Warn("offset commit failed; retrying with the next commit, applied events are unaffected", "error", err)
	}
}
