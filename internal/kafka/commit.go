package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// commitTimeout bounds one offset commit.
const commitTimeout = 10 * time.Second

// commitOften commits offsets while the consumer reads.
func (m *Member) commitOften(ctx context.Context) {
	ticks := time.NewTicker(m.CommitInterval)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.saves: // Otherwise an offset could take two intervals.
			m.commit(ctx, m.Owned())
			continue
		case <-ticks.C:
		}
		owned := m.Owned()
		m.commit(ctx, owned)
		for _, p := range owned {
			if m.OnLag != nil {
				m.OnLag(m.Group, p.At.Topic, p.At.Partition, p.Status().Lag)
			}
		}
	}
}

// commit saves the offsets that have moved or have new metadata. A failure stops nothing: either the next commit covers
// them, or the next owner finds the events in the inbox.
func (m *Member) commit(ctx context.Context, owned []*Partition) {
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	select {
	case m.commits <- struct{}{}:
		defer func() { <-m.commits }()
	case <-ctx.Done():
		return
	}
	pending, restarted := map[TopicPartition]progress{}, map[TopicPartition]progress{}
	for _, p := range owned {
		if next, changed := p.progress(); changed && m.partition(p.At) == p { // A rebalance may have taken it meanwhile.
			if next.newTopicID == [16]byte{} {
				pending[p.At] = next
			} else {
				restarted[p.At] = next
			}
		}
	}
	if len(pending)+len(restarted) == 0 {
		if int64(len(owned)) == m.partitions.Load() { // A partition whose commit has failed is now another member's.
			m.Health.Clear(problemOffsets)
		}
		return
	}
	m.reportCommit(ctx, errors.Join(m.resetOffsets(ctx, restarted), m.commitPending(ctx, pending)))
}

// commitPending commits through the client, which keeps commits in step with rebalances.
func (m *Member) commitPending(ctx context.Context, pending map[TopicPartition]progress) (err error) {
	if len(pending) == 0 {
		return nil
	}
	offsets := map[string]map[int32]kgo.EpochOffset{}
	for at, next := range pending {
		if offsets[at.Topic] == nil {
			offsets[at.Topic] = map[int32]kgo.EpochOffset{}
		}
		offsets[at.Topic][at.Partition] = next.EpochOffset
	}
	addMetadata := func(request *kmsg.OffsetCommitRequest) error {
		for _, t := range request.Topics {
			for i, p := range t.Partitions {
				t.Partitions[i].Metadata = kmsg.StringPtr(pending[TopicPartition{t.Topic, p.Partition}].metadata)
			}
		}
		return nil
	}
	m.client.Load().CommitOffsetsSync(kgo.PreCommitFnContext(ctx, addMetadata), offsets,
		func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, response *kmsg.OffsetCommitResponse, failure error) {
			err = committed(pending, response, failure)
		})
	return err
}

// committed reads the answer, partition by partition, and adds the refusals to err.
func committed(pending map[TopicPartition]progress, response *kmsg.OffsetCommitResponse, err error) error {
	for _, t := range cmp.Or(response, &kmsg.OffsetCommitResponse{}).Topics {
		for _, answer := range t.Partitions {
			at := TopicPartition{t.Topic, answer.Partition}
			done, asked := pending[at]
			switch refused := kerr.ErrorForCode(answer.ErrorCode); {
			case asked && errors.Is(refused, kerr.OffsetMetadataTooLarge) && done.of.m.shortenMetadata(done):
			case refused != nil:
				err = errors.Join(err, fmt.Errorf("%s: %w", at, refused))
			case asked:
				done.of.locked(func() { done.of.committed, done.of.sent = done.Offset, done.metadata })
			}
		}
	}
	return err
}

// shortenMetadata gives up reports, and marks only if they are refused by themselves. It returns false if neither was sent.
func (m *Member) shortenMetadata(refused progress) bool {
	const next = "if you can set offset.metadata.max.bytes, raise it to at least 1024 and restart the consumer"
	if refused.metadata == offsetmeta.Plain(m.DeadLetterTopic) {
		return false
	}
	if !m.reportsRefused.Swap(true) {
		m.Log.Warn("the brokers refuse long offset metadata, so operators will not see why events wait", "next", next+"; otherwise find the reasons in this log")
	}
	if !refused.reports && !m.marksRefused.Swap(true) {
		m.Log.Warn("the brokers refuse the offsets' marks, so a database that is restored while the consumer is stopped misses events", "next", next)
	}
	return true
}

// reportCommit shows the outcome of a commit on the health board and in the log.
func (m *Member) reportCommit(ctx context.Context, err error) {
	switch {
	case err == nil:
		m.Health.Clear(problemOffsets)
	case ctx.Err() != nil && errors.Is(err, context.Canceled): // The member is stopping, and commits once more.
	case m.Health.Report(problemOffsets, fmt.Errorf("commit offsets: %w", err)):
		m.Log.Warn("offset commit failed; retrying with the next commit, applied events are unaffected", "error", err)
	}
}
