// Package kafka is the Kafka side of a consumer: it polls, takes part in rebalances and commits offsets. It keeps a
// backlog for each partition, and hands what is ready to an Applier. It decodes no event, and of the database it knows
// only the group's positions.
//
// # Invariants
//
//  1. The only offset that is committed is the backlog's, so it never passes a record that the Applier has not marked done.
//     The exception is 0, for a recreated topic (reset.go). Where positions are kept, it has first been saved (checkpoint.go).
//  2. A Partition is one assignment. No record that was fetched for it reaches a later one (fetcher.go).
//  3. A revoked partition starts no new work, and commits before the group moves on. A lost one commits nothing.
//  4. Polling never waits for a handler. A partition that has filled its share of the buffer is paused instead.
//  5. Records that are gone unread are never passed over in silence (lost.go, recreated.go).
//  6. Handlers run only from an offset that the database has reached, as read since it last failed to answer or was
//     replaced (assignment.go, replaced.go).
//
// # Goroutines
//
// Each client has five loops: poll, keepPositions, commitOften, reportWaits and watchKafka. Its own goroutine runs the
// rebalance callbacks. A partition has up to Concurrency workers while it has work. No goroutine holds the mutexes of two
// partitions.
package kafka

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/base/wait"
	"github.com/postrider/postrider/internal/position"
)

// Applier does the work on the records. Its methods are called concurrently.
type Applier interface {
	// Prepare runs before a partition's first record. It returns false if the partition's context ends first.
	Prepare(*Partition) bool
	// Admit may set Due and Solo before a delivery is queued. It must not block.
	Admit(*backlog.Delivery)
	// Acquire waits until one more worker may run. It returns nil if stop is closed first.
	Acquire(stop <-chan struct{}) (release func())
	// Apply works on a batch. A delivery that it does not mark as done comes again when it is due.
	Apply([]Run)
	// Connect calls one pass of a checkpoint, commits it, and reports its failure.
	Connect(context.Context, func(context.Context, position.Database) error) (succeeded bool)
	// Expect names the server on which handlers may run from now on.
	Expect(context.Context, position.Server)
	// Restarted says that the database may have lost what it had. It must not block.
	Restarted()
}

// Config describes a member. Fields without a comment follow from consumer.Options.
type Config struct {
	Group, InstanceID            string
	Topics, RetryTopics          []string
	DeadLetterTopic, ReplayTopic string // Both are empty if failed events are held; but see findBackfill.
	CreateTopics                 TopicLayout
	Kafka                        []kgo.Opt

	FromLatest, ContinueOnLoss, KeylessUnordered bool
	IDsByOffset                                  bool // A recreated topic's events would look like duplicates.

	Concurrency, Batch, MaxBufferedBytes                       int
	PipelineDepth                                              int // It is 1 without a pipeline.
	CommitInterval, RevokeTimeout, ShutdownTimeout, StallAfter time.Duration

	Budget func() int // It returns the part of MaxBufferedBytes that this member may use now.

	Positions *position.Table // It is nil under ContinueOnLoss.
	Backoff   backlog.Backoff
	Applier   Applier
	Health    *health.Board
	Log       *slog.Logger
	OnLag     func(group, topic string, partition int32, records int64)
	OnSession func(context.Context, *kgo.Client) // It runs beside the loops of each client.
}

// TopicLayout is consumer.CreateTopics.
type TopicLayout struct {
	Partitions        int32
	ReplicationFactor int16
}

// These name the member's problems on the health board.
const problemKafka, problemGroup, problemOffsets, problemRecreated = "kafka", "group", "offsets", "recreated topic"

func problemTopic(name string) string         { return "topic " + name }
func problemFetch(at TopicPartition) string   { return "fetch " + at.String() }
func problemGap(at TopicPartition) string     { return "gap in " + at.String() }
func problemStalled(at TopicPartition) string { return "partition " + at.String() }

// Member is one member of a consumer group.
type Member struct {
	Config
	DeadLetters DeadLetterWriter

	patterns *patterns // It is nil if Topics holds names.
	replays  replayWatch
	ends     logEnds
	topicIDs *topicIDs
	unpacker *unpacker

	advertised advertised

	client         atomic.Pointer[kgo.Client]
	abort          context.CancelFunc // It ends the client's requests, even those that wait for other members.
	work           context.Context    // It is the parent of the partitions' contexts.
	cancelWork     context.CancelFunc
	running        sync.WaitGroup
	fetch          atomic.Pointer[fetch]
	joined         atomic.Bool
	sawGap         atomic.Bool  // A partition has waited at a gap since the last check.
	hasSource      atomic.Bool  // The last check has found at least one of the user's topics.
	partitions     atomic.Int64 // The length of parts, which a partition reads without mu.
	buffered       atomic.Int64 // The bytes of all partitions.
	advanced       atomic.Bool  // An event of any partition has finished since the last survey.
	pausedAt       atomic.Pointer[time.Time]
	reportsRefused atomic.Bool // The brokers allow less metadata than a report needs.
	marksRefused   atomic.Bool // They do not even allow a mark.

	answer     atomic.Pointer[kmsg.OffsetFetchResponse] // The offsets of the assignment that is beginning.
	seeks      atomic.Bool                              // A partition waits for applySeeks.
	hasStarted atomic.Bool                              // A partition has started since the last tick of the checkpoints.

	seen    seen // The goroutine that runs a checkpoint owns it.
	rows    atomic.Pointer[Rows]
	stopped atomic.Bool // The tables were replaced, so nothing more is applied, saved or committed.

	commits, checkpoints chan struct{} // Each admits one goroutine at a time.
	assignments, saves   chan struct{} // They call for a checkpoint, and for a commit.
	fatal                chan error

	mu    sync.Mutex
	parts map[TopicPartition]*Partition
}

// New returns a member that has not connected yet.
func New(c Config) *Member {
	m := &Member{
		Config: c, patterns: patternsOf(c.Topics, c.Kafka), parts: map[TopicPartition]*Partition{}, fatal: make(chan error, 1),
		topicIDs: &topicIDs{known: map[string][][16]byte{}, owned: map[string][]*Partition{}},
		commits:  make(chan struct{}, 1), replays: replayWatch{turn: make(chan struct{}, 1)},
		checkpoints: make(chan struct{}, 1), assignments: make(chan struct{}, 1), saves: make(chan struct{}, 1),
		unpacker: newUnpacker(c.MaxBufferedBytes), ends: logEnds{known: map[TopicPartition]logEnd{}},
	}
	m.DeadLetters = DeadLetterWriter{client: &m.client, oversized: make(chan struct{}, 1)}
	return m
}

// Run consumes until ctx ends or Fail is called, and then leaves the group.
func (m *Member) Run(ctx context.Context) error {
	if err := m.awaitAdmission(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	for {
		if err := m.session(ctx); err != nil || ctx.Err() != nil {
			return err
		} else if len(m.fatal) > 0 {
			return <-m.fatal
		}
		m.joined.Store(false)
		m.Health.Clear(problemOffsets, problemRecreated)
	}
}

// session is the life of one Kafka client. It also ends, with nil, when a recreated topic calls for a new client.
func (m *Member) session(ctx context.Context) error {
	m.work, m.cancelWork = context.WithCancel(context.Background())
	client, err := m.newClient(m.subscription()...)
	if err != nil {
		return err
	}
	defer m.abort()
	m.client.Store(client)
	defer wait.AfterFunc(quietJoin, m.logJoinWait)()
	reading, stop := context.WithCancel(ctx)
	var loops sync.WaitGroup
	loops.Go(func() { m.watchKafka(reading); stop() })
	loops.Go(func() { m.poll(reading) })
	m.running.Go(func() { m.keepPositions(reading) }) // The stop does not wait for it, since SQLite's busy wait ignores a context.
	loops.Go(func() { m.commitOften(reading) })
	loops.Go(func() { m.reportWaits(reading) })
	loops.Go(func() { m.OnSession(reading, client) })
	select {
	case <-reading.Done():
	case err = <-m.fatal:
	}
	stop()
	loops.Wait()
	m.drain()
	return err
}

// Fail ends Run with an error. Only the first one counts.
func (m *Member) Fail(err error) {
	select {
	case m.fatal <- err:
	default:
	}
}

// Joining reports whether the member waits for its first assignment. It does not join while all of its topics are missing.
func (m *Member) Joining() bool {
	return !m.joined.Load() && slices.ContainsFunc(m.Topics, func(name string) bool { return m.Health.Count(problemTopic(name)) == 0 })
}

// Subscribed reports whether the member has joined its group and has a topic to read, even if it owns none of it.
func (m *Member) Subscribed() bool { return m.joined.Load() && m.hasSource.Load() }

// Owned returns the member's partitions, in no order.
func (m *Member) Owned() []*Partition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.parts))
}
