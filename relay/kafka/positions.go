package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// left is what the group has noted of a lane.
type left struct {
	lane   int32
	offset int64 // -1: nothing
	note   note
}

// errUnstable: a transaction of an earlier owner may still commit.
var errUnstable = errors.New("a previous owner's transaction is still open")

// offsetFetch asks what is noted of lanes. With stable it is an error that a transaction is open which would
// change it: none that an earlier owner began can do so after a stable answer, because the generation it
// would commit with has passed.
func (g *Group) offsetFetch(ctx context.Context, lanes []int32, stable bool) ([]left, error) {
	topic, id := g.control()
	req := kmsg.NewPtrOffsetFetchRequest()
	rg := kmsg.NewOffsetFetchRequestGroup()
	rg.Group = g.topic
	rt := kmsg.NewOffsetFetchRequestGroupTopic()
	rt.Topic, rt.TopicID, rt.Partitions = topic, id, lanes
	rg.Topics = append(rg.Topics, rt)
	req.Groups, req.RequireStable = append(req.Groups, rg), stable
	resp, err := req.RequestWith(ctx, g.lend.current().Client)
	if err != nil {
		return nil, fmt.Errorf("read lane positions: %w", err)
	}
	var out []left
	for _, rg := range resp.Groups {
		if err := kerr.ErrorForCode(rg.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
			return nil, offsetError(err)
		}
		for _, rt := range rg.Topics {
			for _, rp := range rt.Partitions {
				if err := kerr.ErrorForCode(rp.ErrorCode); err != nil {
					return nil, offsetError(err)
				}
				out = append(out, left{rp.Partition, rp.Offset, parseNote(rp.Metadata)})
			}
		}
	}
	return out, nil
}

func offsetError(err error) error {
	if errors.Is(err, kerr.UnstableOffsetCommit) {
		return errUnstable
	}
	return fmt.Errorf("read lane positions: %w", err)
}

// commitOffsets commits positions as a member, outside of transactions.
func commitOffsets(ctx context.Context, c *kgo.Client, m member, topic string, topicID [16]byte, todo map[int32]committed) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.MemberID, req.Generation = m.group, m.id, m.generation
	if m.instance != "" {
		req.InstanceID = &m.instance
	}
	rt := kmsg.NewOffsetCommitRequestTopic()
	rt.Topic, rt.TopicID = topic, topicID
	for lane, c := range todo {
		rp := kmsg.NewOffsetCommitRequestTopicPartition()
		rp.Partition, rp.Offset, rp.Metadata = lane, c.offset, &c.note
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	resp, err := req.RequestWith(ctx, c)
	if err != nil {
		return err
	}
	for _, rt := range resp.Topics {
		for _, rp := range rt.Partitions {
			if err := kerr.ErrorForCode(rp.ErrorCode); err != nil {
				return err
			}
		}
	}
	return nil
}

// addOffsets makes positions part of a transaction, under the membership that owns the lanes: the broker fences here.
func (v txnProtocol) addOffsets(ctx context.Context, c *kgo.Client, id string, p producer, m member, topic string, topicID [16]byte, todo map[int32]committed) error {
	if v == txnV1 {
		if err := addGroup(ctx, c, id, p, m.group); err != nil {
			return err
		}
	}
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = id, m.group, p.id, p.epoch
	req.MemberID, req.Generation = m.id, m.generation
	if m.instance != "" {
		req.InstanceID = &m.instance
	}
	rt := kmsg.NewTxnOffsetCommitRequestTopic()
	rt.Topic, rt.TopicID = topic, topicID
	for lane, c := range todo {
		rp := kmsg.NewTxnOffsetCommitRequestTopicPartition()
		rp.Partition, rp.Offset, rp.Metadata = lane, c.offset, &c.note
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	for {
		resp, err := req.RequestWith(ctx, c)
		if err != nil {
			return err
		}
		err = firstError(resp)
		if !errors.Is(err, kerr.ConcurrentTransactions) || rest(ctx, 2*time.Millisecond) != nil {
			return err
		}
	}
}

// addGroup adds the group's offsets partition to a transaction. Under v2 the brokers do that themselves.
func addGroup(ctx context.Context, c *kgo.Client, id string, p producer, group string) error {
	req := kmsg.NewPtrAddOffsetsToTxnRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch = id, group, p.id, p.epoch
	for {
		resp, err := req.RequestWith(ctx, c)
		if err == nil {
			err = kerr.ErrorForCode(resp.ErrorCode)
		}
		if !errors.Is(err, kerr.ConcurrentTransactions) || rest(ctx, 2*time.Millisecond) != nil {
			return err
		}
	}
}

var errNoLane = errors.New("the broker's response contains no lanes")

// firstError is the answer's gravest: one that is not to be waited for, if there is one.
func firstError(resp *kmsg.TxnOffsetCommitResponse) (first error) {
	n := 0
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			n++
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil && (first == nil || errors.Is(first, kerr.ConcurrentTransactions)) {
				first = err
			}
		}
	}
	if n == 0 {
		return errNoLane
	}
	return first
}
