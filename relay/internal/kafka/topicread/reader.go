// Package topicread reads offset ranges of a topic, without a consumer group.
package topicread

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/task"
)

// Reader reads the topic's committed records, partition after partition, by single requests: so it ends where it was
// told to, whatever aborted transactions or retention have left at the end.
type Reader struct {
	c       *kgo.Client
	Topic   string
	id      kadm.TopicID
	Leaders map[int32]int32 // the broker of each partition
	Bytes   int32           // to ask for in one fetch
}

// Bounds of reading.
const (
	fetchBytes = 4 << 20 // of one answer; a single larger record comes all the same
	fetchTries = 20      // in a row without an answer
	fetchPause = 250 * time.Millisecond
)

// New looks up the topic.
func New(ctx context.Context, c *kgo.Client, topic string) (*Reader, error) {
	r := &Reader{c: c, Topic: topic, Bytes: fetchBytes}
	return r, r.layout(ctx)
}

// ID tells a topic from an earlier one of its name. It is zero on brokers without topic ids.
func (r *Reader) ID() kadm.TopicID { return r.id }

// Probe returns an error if this user may not read the topic, even if it is empty. It leaves other errors to Read.
func (r *Reader) Probe(ctx context.Context, extents map[int32]Extent) error {
	if _, _, err := r.fetch(ctx, 0, extents[0].To, 0); errors.Is(err, kerr.TopicAuthorizationFailed) {
		return fmt.Errorf("read topic %s: %w", r.Topic, err)
	}
	return nil
}

// layout asks which broker leads which partition.
func (r *Reader) layout(ctx context.Context) error {
	m, err := kadm.NewClient(r.c).Metadata(ctx, r.Topic)
	if err != nil {
		return fmt.Errorf("look up topic %s: %w", r.Topic, err)
	}
	t := m.Topics[r.Topic]
	if t.Err != nil {
		return fmt.Errorf("look up topic %s: %w", r.Topic, t.Err)
	}
	r.id, r.Leaders = t.ID, make(map[int32]int32, len(t.Partitions))
	for _, p := range t.Partitions {
		r.Leaders[p.Partition] = p.Leader
	}
	return nil
}

// Extent is what a partition holds: offsets [From, To).
type Extent struct{ From, To int64 }

// Committed says what each partition holds of committed records, below the first open transaction.
func (r *Reader) Committed(ctx context.Context) (map[int32]Extent, error) {
	return r.extents(ctx, (*kadm.Client).ListCommittedOffsets)
}

// Settled waits until everything that the topic holds now is committed or aborted.
func (r *Reader) Settled(ctx context.Context) (map[int32]Extent, error) {
	all, err := r.extents(ctx, (*kadm.Client).ListEndOffsets)
	for err == nil {
		var stable map[int32]Extent
		if stable, err = r.Committed(ctx); err != nil {
			break
		}
		open := false
		for p, e := range all {
			open = open || stable[p].To < e.To
		}
		if !open {
			return all, nil
		}
		if !task.Sleep(ctx, 20*time.Millisecond) {
			err = fmt.Errorf("wait for open transactions in topic %s: %w", r.Topic, context.Cause(ctx))
		}
	}
	return nil, err
}

func (r *Reader) extents(ctx context.Context,
	list func(*kadm.Client, context.Context, ...string) (kadm.ListedOffsets, error),
) (map[int32]Extent, error) {
	adm := kadm.NewClient(r.c)
	ends, err := list(adm, ctx, r.Topic)
	if err == nil {
		err = ends.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("read the end offsets of topic %s: %w", r.Topic, err)
	}
	starts, err := adm.ListStartOffsets(ctx, r.Topic)
	if err == nil {
		err = starts.Error()
	}
	if err != nil {
		return nil, fmt.Errorf("read the start offsets of topic %s: %w", r.Topic, err)
	}
	all := make(map[int32]Extent, len(r.Leaders))
	ends.Each(func(o kadm.ListedOffset) {
		start, _ := starts.Lookup(r.Topic, o.Partition)
		all[o.Partition] = Extent{start.Offset, o.Offset}
	})
	return all, nil
}

// Read hands each committed record of a partition in [e.From, e.To) to each. The record's memory is the caller's only
// while each runs, if it does not keep parts of it. Records that Kafka deletes before they are reached are skipped, so a
// caller that draws conclusions from an absent record must ask for the extents again afterwards.
func (r *Reader) Read(ctx context.Context, partition int32, e Extent, each func(*kgo.Record) error) error {
	for tries := 0; e.From < e.To; {
		got, next, err := r.fetch(ctx, partition, e.From, 500)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			next, err = r.skipDeleted(ctx, partition, e.From)
		}
		switch {
		case err == nil:
			tries = 0
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case tries >= fetchTries || !passing(err):
			return fmt.Errorf("read partition %d of topic %s: %w", partition, r.Topic, err)
		default:
			tries++
			if errors.Is(err, os.ErrDeadlineExceeded) { // the link may be too slow for so much
				r.Bytes = max(r.Bytes/8, 16<<10)
			}
			if !task.Sleep(ctx, fetchPause) {
				return context.Cause(ctx)
			}
			_ = r.layout(ctx) // the next fetch tells what is wrong
			continue
		}
		for _, rec := range got {
			if rec.Offset >= e.To {
				break
			}
			if err := each(rec); err != nil {
				return err
			}
		}
		e.From = next
	}
	return nil
}

// skipDeleted returns where to go on after a fetch that was out of range. Kafka's response to that fetch does not have the
// log's start. An offset that is not below the start is beyond the end, as after a truncation, and stays an error.
func (r *Reader) skipDeleted(ctx context.Context, partition int32, from int64) (next int64, err error) {
	const earliest = -2
	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Partition, rp.Timestamp = partition, earliest
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{rp}}}
	resp, err := req.RequestWith(ctx, r.c)
	if err != nil {
		return from, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return from, errShort
	}
	start := resp.Topics[0].Partitions[0]
	if start.ErrorCode == 0 && start.Offset <= from {
		return from, kerr.OffsetOutOfRange
	}
	return start.Offset, kerr.ErrorForCode(start.ErrorCode)
}

func passing(err error) bool {
	return errors.Is(err, os.ErrDeadlineExceeded) || kerr.IsRetriable(err) || kgo.IsRetryableBrokerErr(err) || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, errShort)
}

var errShort = errors.New("the broker returned no result for the partition")

// fetch asks the partition's broker once. next is where to go on, over what is not returned.
func (r *Reader) fetch(ctx context.Context, partition int32, from int64, waitMillis int32) (got []*kgo.Record, next int64, err error) {
	req := kmsg.NewPtrFetchRequest()
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel = waitMillis, 1, r.Bytes, 1
	rt := kmsg.NewFetchRequestTopic()
	rt.Topic, rt.TopicID = r.Topic, r.id
	rp := kmsg.NewFetchRequestTopicPartition()
	rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes = partition, from, r.Bytes
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	answer, err := r.c.Broker(int(r.Leaders[partition])).RetriableRequest(ctx, req)
	if err != nil {
		return nil, from, err
	}
	resp := answer.(*kmsg.FetchResponse)
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return nil, from, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, from, errShort
	}
	part := &resp.Topics[0].Partitions[0]
	fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Offset: from, IsolationLevel: kgo.ReadCommitted(), Topic: r.Topic, Partition: partition,
	}, part, kgo.DefaultDecompressor(), nil)
	return fetched.Records, next, fetched.Err
}
