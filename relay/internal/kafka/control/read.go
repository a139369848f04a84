package control

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/task"
)

// Range is the offsets [From, To) of a lane. Visit is called for its committed records, in order.
type Range struct {
	Lane     int32
	From, To int64
	Visit    func(*kgo.Record)
}

// Edge is the start or the end of a lane's partition, and the broker that leads it.
type Edge struct {
	Offset int64
	Broker int32
}

// Isolation says which end of a partition is meant. Its values are the protocol's isolation levels.
type Isolation int8

// The ends of a partition.
const (
	HighWatermark Isolation = 0
	LastStable    Isolation = 1 // the start of the oldest open transaction
)

// The timestamps by which ListOffsets asks for an edge.
const (
	latest   int64 = -1
	earliest int64 = -2
)

// Limits on one Fetch response, in bytes.
const (
	fetchBytes     = 8 << 20
	fetchLaneBytes = 1 << 20
)

// Read waits until no transaction is open in the ranges, and then reads them. It sends one request to each leader, on the
// shared client's connections, so that a takeover costs a few round trips whatever the number of lanes.
func (t *Topic) Read(ctx context.Context, ranges ...Range) error {
	ranges = slices.DeleteFunc(ranges, func(r Range) bool { return r.From >= r.To })
	if len(ranges) == 0 {
		return nil
	}
	stable, err := t.awaitStable(ctx, ranges)
	if err != nil {
		return err
	}
	byLeader := map[int32][]Range{}
	for _, r := range ranges {
		leader := stable[r.Lane].Broker
		byLeader[leader] = append(byLeader[leader], r)
	}
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Config.RequestTimeout)
	defer cancel()
	all, ctx := errgroup.WithContext(ctx)
	for leader, ranges := range byLeader {
		all.Go(func() error { return t.fetch(ctx, leader, ranges, LastStable) })
	}
	if err := all.Wait(); err != nil {
		return fmt.Errorf("read progress: %w", err)
	}
	return nil
}

// LastHeader returns the newest value of a header in the first lane, or nil. It searches backwards in growing ranges, because
// the uncompacted part of the partition can be long. With LastStable, it never waits for a transaction or ends one.
func (t *Topic) LastHeader(ctx context.Context, name string, end Isolation) ([]byte, error) {
	return t.lastHeader(ctx, name, end, func(_ int32, r Range) error { return t.Read(ctx, r) })
}

// LastPlainHeader is LastHeader for a record that is written outside transactions. It finds one behind a killed relay's open
// transaction too, without waiting for that or ending it.
func (t *Topic) LastPlainHeader(ctx context.Context, name string) ([]byte, error) {
	return t.lastHeader(ctx, name, HighWatermark, func(leader int32, r Range) error { return t.fetch(ctx, leader, []Range{r}, HighWatermark) })
}

func (t *Topic) lastHeader(ctx context.Context, name string, end Isolation, read func(leader int32, r Range) error) (value []byte, err error) {
	const lane = progress.FirstLane
	ends, err := t.Ends(ctx, []int32{lane}, end)
	for to, n := ends[lane].Offset, int64(64); err == nil && value == nil && to > 0; to, n = to-n, 8*n {
		err = read(ends[lane].Broker, Range{lane, max(to-n, 0), to, func(r *kgo.Record) {
			if found := progress.Header(r, name); found != nil {
				value = bytes.Clone(found)
			}
		}})
	}
	return value, err
}

// ReadFacts passes on the keys of the first lane's plain records from an offset on, without waiting for any transaction.
// Also after an error, it returns where to go on.
func (t *Topic) ReadFacts(ctx context.Context, from int64, visit func(key string)) (next int64, err error) {
	const lane = progress.FirstLane
	ends, err := t.Ends(ctx, []int32{lane}, HighWatermark)
	unread := []Range{{lane, from, ends[lane].Offset, func(r *kgo.Record) {
		if !r.Attrs.IsTransactional() {
			visit(string(r.Key))
		}
	}}}
	if err == nil && from < unread[0].To {
		err = t.fetch(ctx, ends[lane].Broker, unread, HighWatermark)
		from = min(unread[0].From, unread[0].To)
	}
	if err != nil {
		return from, fmt.Errorf("read what the outbox remembers: %w", err)
	}
	return from, nil
}

// Checkpoint returns the log reader's latest checkpoint, or nil.
func (t *Topic) Checkpoint(ctx context.Context, end Isolation) ([]byte, error) {
	checkpoint, err := t.LastHeader(ctx, progress.CheckpointKey, end)
	if err != nil {
		return nil, fmt.Errorf("read the log position: %w", err)
	}
	return checkpoint, nil
}

// awaitStable fences departed relays if it has to wait long, since one may have written to a lane that never named it.
func (t *Topic) awaitStable(ctx context.Context, ranges []Range) (map[int32]Edge, error) {
	lanes := make([]int32, len(ranges))
	for i := range ranges {
		lanes[i] = ranges[i].Lane
	}
	for began := time.Now(); ; {
		stable, err := t.Ends(ctx, lanes, LastStable)
		if err != nil {
			return nil, err
		}
		if !slices.ContainsFunc(ranges, func(r Range) bool { return stable[r.Lane].Offset < r.To }) {
			return stable, nil
		}
		if time.Since(began) > FenceAfter {
			if err := t.FenceDeparted(ctx); err != nil {
				return nil, err
			}
			began = time.Now()
		}
		if !task.Sleep(ctx, 5*time.Millisecond) {
			return nil, fmt.Errorf("wait for the lanes' open transactions: %w", ctx.Err())
		}
	}
}

// Ends returns where the lanes' partitions end. After an error, it still returns the lanes whose leaders have answered.
func (t *Topic) Ends(ctx context.Context, lanes []int32, end Isolation) (map[int32]Edge, error) {
	return t.edges(ctx, lanes, latest, end)
}

func (t *Topic) edges(ctx context.Context, lanes []int32, timestamp int64, isolation Isolation) (map[int32]Edge, error) {
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Config.RequestTimeout)
	defer cancel()
	topic := kmsg.NewListOffsetsRequestTopic()
	topic.Topic = t.Name
	for _, lane := range lanes {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = lane, timestamp
		topic.Partitions = append(topic.Partitions, p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel, req.Topics = int8(isolation), append(req.Topics, topic)
	found := make(map[int32]Edge, len(lanes))
	cause := errNoResult
	for _, shard := range t.Conn.Client().RequestSharded(ctx, req) {
		if shard.Err != nil {
			cause = shard.Err
			continue
		}
		for _, topic := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range topic.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					cause = err
				} else {
					found[p.Partition] = Edge{p.Offset, shard.Meta.NodeID}
				}
			}
		}
	}
	if missing := slices.DeleteFunc(slices.Clone(lanes), func(lane int32) bool { _, ok := found[lane]; return ok }); len(missing) > 0 {
		return found, fmt.Errorf("list the offsets of lanes %v: %w", missing, cause)
	}
	return found, nil
}

// fetch reads ranges that one broker leads.
func (t *Topic) fetch(ctx context.Context, broker int32, ranges []Range, isolation Isolation) error {
	unread := make(map[int32]*Range, len(ranges))
	for i := range ranges {
		unread[ranges[i].Lane] = &ranges[i]
	}
	for id := t.ID(); len(unread) > 0; {
		topic := kmsg.NewFetchRequestTopic()
		topic.Topic, topic.TopicID = t.Name, id
		for lane, r := range unread {
			p := kmsg.NewFetchRequestTopicPartition()
			p.Partition, p.FetchOffset, p.PartitionMaxBytes = lane, r.From, fetchLaneBytes
			topic.Partitions = append(topic.Partitions, p)
		}
		req := kmsg.NewPtrFetchRequest()
		req.MaxWaitMillis, req.MinBytes, req.MaxBytes, req.IsolationLevel = 100, 1, fetchBytes, int8(isolation)
		req.Topics = append(req.Topics, topic)
		response, err := t.Conn.Client().Broker(int(broker)).RetriableRequest(ctx, req)
		if err != nil {
			return err
		}
		resp := response.(*kmsg.FetchResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return err
		}
		for _, topic := range resp.Topics {
			for i := range topic.Partitions {
				r := unread[topic.Partitions[i].Partition]
				if r == nil {
					continue
				}
				if err := t.advance(ctx, r, &topic.Partitions[i]); err != nil {
					return fmt.Errorf("lane %d: %w", r.Lane, err)
				}
				if r.From >= r.To {
					delete(unread, r.Lane)
				}
			}
		}
		if err := ctx.Err(); err != nil {
			return err
		}
	}
	return nil
}

// advance visits the records of a response and moves the range's start past them, and also past compacted gaps, aborted
// records and transaction markers.
func (t *Topic) advance(ctx context.Context, r *Range, p *kmsg.FetchResponseTopicPartition) error {
	fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Offset: r.From, IsolationLevel: kgo.ReadCommitted(), Topic: t.Name, Partition: r.Lane,
	}, p, kgo.DefaultDecompressor(), nil)
	if errors.Is(fetched.Err, kerr.OffsetOutOfRange) { // Someone may have deleted records. The response does not say how many.
		start, err := t.edges(ctx, []int32{r.Lane}, earliest, HighWatermark)
		if err != nil {
			return err
		}
		if start[r.Lane].Offset > r.From {
			r.From = start[r.Lane].Offset
			return nil
		}
	}
	if fetched.Err != nil {
		return fetched.Err
	}
	for _, record := range fetched.Records {
		if record.Offset < r.To {
			r.Visit(record)
		}
	}
	r.From = next
	return nil
}
