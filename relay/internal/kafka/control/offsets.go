package control

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/progress"
)

// Offset is what the group has stored for a lane.
type Offset struct {
	Lane     int32
	Offset   int64 // -1 if there is none
	Metadata progress.Metadata
}

// Lost reports whether the relays' own offset has expired, or another tool has overwritten it. The lane's progress may
// then include rows that were marked long ago, and rows of an earlier table.
func (o Offset) Lost() bool { return o.Metadata.Format == 0 }

// Commit is an offset to store, with its encoded metadata.
type Commit struct {
	Offset   int64
	Metadata string
}

// Member is the membership under which offsets are committed. The broker checks that it is current, but not that it owns
// the lanes.
type Member struct {
	ID         string
	Generation int32 // the member's epoch with group.protocol: consumer
}

// NoMember commits offsets from outside the group. The broker accepts that only while the group is empty.
var NoMember = Member{Generation: -1}

// ErrUnstable means that an open transaction may still change an offset.
var ErrUnstable = errors.New("a previous owner's transaction is still open")

// ErrNotOwner means that a lane belongs to another relay, or to none.
var ErrNotOwner = errors.New("this relay does not own the lane")

// IsStaleMember reports whether the broker has rejected a Member.
func IsStaleMember(err error) bool {
	return errors.Is(err, kerr.IllegalGeneration) || errors.Is(err, kerr.UnknownMemberID) || errors.Is(err, kerr.FencedInstanceID) ||
		errors.Is(err, kerr.StaleMemberEpoch) || errors.Is(err, kerr.RebalanceInProgress) || errors.Is(err, kerr.GroupIDNotFound)
}

// FetchOffsets returns the lanes' offsets. With stable, it fails with ErrUnstable while a transaction could change one.
// After a stable response no previous owner's transaction can, because the generation that it would commit with has passed.
func (t *Topic) FetchOffsets(ctx context.Context, lanes []int32, stable bool) (offsets []Offset, err error) {
	topic := kmsg.NewOffsetFetchRequestGroupTopic()
	topic.Topic, topic.TopicID, topic.Partitions = t.Name, t.ID(), lanes
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group, group.Topics = t.Name, append(group.Topics, topic)
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Groups, req.RequireStable = append(req.Groups, group), stable
	resp, err := req.RequestWith(ctx, t.Conn.Client())
	if err != nil {
		return nil, fetchError(err)
	}
	for _, group := range resp.Groups {
		if err := kerr.ErrorForCode(group.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, fetchError(err)
		}
		for _, topic := range group.Topics {
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return nil, fetchError(err)
				}
				o := Offset{Lane: p.Partition, Offset: p.Offset}
				if p.Metadata != nil {
					o.Metadata = progress.ParseMetadata(*p.Metadata)
				}
				offsets = append(offsets, o)
			}
		}
	}
	return offsets, nil
}

func fetchError(err error) error {
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return ErrUnstable
	}
	return fmt.Errorf("read lane positions: %w", err)
}

// CheckFormat fails if a relay of a later release has written the metadata.
func (o Offset) CheckFormat() error {
	if format := o.Metadata.Format; format > progress.Format {
		return Unreadable(o.Lane, "", fmt.Errorf("%w: format %d, but this version reads format %d", progress.ErrNewer, format, progress.Format))
	}
	return nil
}

// instanceID returns the group.instance.id that a member sends with its commits, or nil.
func (t *Topic) instanceID(m Member) *string {
	if t.Conn.Config.InstanceID == "" || m.ID == "" {
		return nil
	}
	return &t.Conn.Config.InstanceID
}

// CommitOffsets commits outside a transaction.
func (t *Topic) CommitOffsets(ctx context.Context, m Member, commits map[int32]Commit) error {
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic, topic.TopicID = t.Name, t.ID()
	for lane, c := range commits {
		p := kmsg.NewOffsetCommitRequestTopicPartition()
		p.Partition, p.Offset, p.Metadata = lane, c.Offset, &c.Metadata
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation, req.InstanceID = t.Name, m.ID, m.Generation, t.instanceID(m)
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, t.Conn.Client())
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// AddOffsets adds offsets to a producer's open transaction. This is where the broker fences a relay that has lost its lanes
// (KIP-447): it rejects a Member that is not current.
func (t *Topic) AddOffsets(ctx context.Context, client *kgo.Client, p Producer, m Member, commits map[int32]Commit) error {
	if t.Protocol() == V1 { // Under v2, brokers add the group's partition to the transaction themselves.
		add := kmsg.NewPtrAddOffsetsToTxnRequest()
		add.TransactionalID, add.Group, add.ProducerID, add.ProducerEpoch = p.TransactionalID, t.Name, p.ID, p.Epoch
		if err := RetryConcurrent(ctx, func() error {
			resp, err := add.RequestWith(ctx, client)
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		}); err != nil {
			return err
		}
	}
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.TopicID = t.Name, t.ID()
	for lane, c := range commits {
		partition := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		partition.Partition, partition.Offset, partition.Metadata = lane, c.Offset, &c.Metadata
		topic.Partitions = append(topic.Partitions, partition)
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = p.TransactionalID, t.Name, p.ID, p.Epoch
	req.MemberID, req.Generation = m.ID, m.Generation
	req.InstanceID, req.Topics = t.instanceID(m), append(req.Topics, topic)
	return RetryConcurrent(ctx, func() error {
		resp, err := req.RequestWith(ctx, client)
		if err != nil {
			return err
		}
		return worstError(resp)
	})
}

var errNoLane = errors.New("the broker's response contains no lanes")

// worstError prefers an error that waiting would not resolve.
func worstError(resp *kmsg.TxnOffsetCommitResponse) (worst error) {
	lanes := 0
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			lanes++
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && (worst == nil || errors.Is(worst, kerr.ConcurrentTransactions)) {
				worst = err
			}
		}
	}
	if lanes == 0 {
		return errNoLane
	}
	return worst
}
