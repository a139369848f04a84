// Package control makes the requests that concern an outbox's control topic, and the consumer group and transactional ids
// of the same name. Partition n of the topic is lane n. Relays and commands both use this package, and nothing in it
// depends on being a member of the group or on owning a lane.
//
// A Topic is safe for concurrent use and starts no goroutine that outlives a call. Its only state is what it has learned:
// the topic's id, the transaction protocol, and which relays it has fenced.
package control

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/task"
)

// Options describe an outbox's control topic, and this relay's use of it.
type Options struct {
	Outbox string // outbox.name: the group and the control topic are Outbox + ".postrider"
	Relay  string
	Table  string // It names database and table. Relays on another table are refused.
	Lanes  int32  // They are the topic's partitions.
	Flows  int    // 0 for at-least-once delivery, which uses no transactions
	// Replication applies when the topic is created. 0 leaves it to the cluster.
	Replication int16
	// SessionTimeout defaults to 10 s. With group.protocol: consumer, the brokers' own setting takes its place.
	SessionTimeout time.Duration
	// TransactionsV1 selects the transaction protocol of Kafka 3 on any cluster, and accepts brokers on which exactly-once is untested.
	TransactionsV1 bool
	EventIDPrefix  string // It is needed to recognize event ids that are only row ids.
}

// Pauses between attempts, which double from the first to the second.
const (
	MinBackoff = 50 * time.Millisecond
	MaxBackoff = 3 * time.Second
)

// Topic is one process's access to a control topic. Its exported fields never change.
type Topic struct {
	Options
	Name string
	// Run names this process. It is the client id of its group member, and part of its transactional ids.
	Run   string
	Conn  *conn.Conn
	Cache *topics.Cache
	// Recognized is set once a reset has found that Table is the bound table, or its successor.
	Recognized atomic.Bool
	// FindReplays is that of the table's lineage.Site, and may be nil.
	FindReplays func(context.Context, map[event.RowID]bool) (map[event.RowID]bool, error)

	suspected chan struct{} // wakes AwaitDeletion
	fences    fences
	warned    sync.Map // the problems that are logged, because Prepare repeats while a coordinator is elected

	mu       sync.Mutex
	id       [16]byte
	protocol Protocol
}

// New makes no request.
func New(c *conn.Conn, o Options) *Topic {
	o.SessionTimeout = cmp.Or(max(o.SessionTimeout, 0), 10*time.Second)
	var random [4]byte
	_, _ = rand.Read(random[:])
	return &Topic{
		Options: o, Name: event.ControlTopic(o.Outbox), Conn: c, Cache: topics.NewCache(c), suspected: make(chan struct{}, 1),
		Run:    strings.NewReplacer("/", "_", " ", "_").Replace(o.Relay) + "-" + hex.EncodeToString(random[:]),
		fences: fences{done: map[string]bool{}, former: map[string]progress.Metadata{}, wake: make(chan struct{}, 1)},
	}
}

// RelayOf returns the relay.name in a Run.
func RelayOf(run string) string {
	if i := strings.LastIndexByte(run, '-'); i > 0 {
		return run[:i]
	}
	return run
}

// TransactionalID returns one of this process's ids. No other process uses them, except to fence this one.
func (t *Topic) TransactionalID(suffix string) string { return t.Name + "/" + t.Run + "/" + suffix }

// ID returns the topic's id at the latest Prepare, Open or Lookup. It changes when the topic is recreated.
func (t *Topic) ID() [16]byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.id
}

func (t *Topic) setID(id [16]byte) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.id = id
}

// AllLanes returns the numbers below n.
func AllLanes(n int32) []int32 {
	lanes := make([]int32, n)
	for i := range lanes {
		lanes[i] = int32(i)
	}
	return lanes
}

// Lookup returns the topic's partitions, or none if it does not exist, and records its id.
func (t *Topic) Lookup(ctx context.Context) ([]kmsg.MetadataResponseTopicPartition, error) {
	found, err := t.metadata(ctx)
	switch {
	case errors.Is(err, kerr.UnknownTopicOrPartition):
		return nil, nil
	case err != nil:
		return nil, fmt.Errorf("look up the control topic: %w", err)
	}
	t.setID(found.TopicID)
	return found.Partitions, nil
}

// metadata bypasses the client's cache.
func (t *Topic) metadata(ctx context.Context) (kmsg.MetadataResponseTopic, error) {
	return t.metadataFrom(ctx, t.Conn.Client())
}

func (t *Topic) metadataFrom(ctx context.Context, from kmsg.Requestor) (found kmsg.MetadataResponseTopic, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &t.Name}}
	resp, err := req.RequestWith(ctx, from)
	switch {
	case err != nil:
		return found, err
	case len(resp.Topics) != 1:
		return found, errNoResult
	}
	return resp.Topics[0], kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

// Produce writes records outside a transaction. It uses a client of its own, which can be abandoned with requests in flight.
func (t *Topic) Produce(ctx context.Context, records ...*kgo.Record) (kgo.ProduceResults, error) {
	if len(records) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, t.Conn.Config.RequestTimeout)
	defer cancel()
	limit := t.Conn.Config.BatchLimit(progress.MaxRecord, t.Name, "")
	client, err := t.Conn.NewClient(append(t.Conn.Config.LimitRequests(t.Conn.Config.MaxRequestSize),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchMaxBytes(int32(limit)),
		kgo.ProducerBatchCompression(kgo.NoCompression()))...) // The cluster may refuse the configured codec.
	if err != nil {
		return nil, fmt.Errorf("create a Kafka client: %w", err)
	}
	defer client.Close()
	done := make(chan kgo.ProduceResults, 1)
	go func() { done <- client.ProduceSync(ctx, records...) }()
	select {
	case results := <-done:
		return results, nil
	case <-ctx.Done():
		return nil, fmt.Errorf("write to the control topic: %w", ctx.Err())
	}
}

// Reconnect replaces the shared client after an error that is not a broker's response. The library keeps asking the
// coordinator that it knows until a broker names another, and a broker that is gone names none.
func (t *Topic) Reconnect(ctx context.Context, err error) {
	if _, answered := errors.AsType[*kerr.Error](err); !answered && ctx.Err() == nil {
		t.Conn.Replace(t.Conn.Client(), err.Error())
	}
}

// Retry repeats a step while brokers elect leaders or finish transactions, for up to request.timeout.ms.
func (t *Topic) Retry(ctx context.Context, step func() error) error {
	for began := time.Now(); ; {
		err := step()
		transient := kerr.IsRetriable(err) || errors.Is(err, ErrUnstable) || errors.Is(err, errNoResult)
		if !transient || time.Since(began) > t.Conn.Config.RequestTimeout || !task.Sleep(ctx, 4*MinBackoff) {
			return err
		}
	}
}
