package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
)

// Consumer is one member of a consumer group. New makes one; it runs once.
type Consumer struct {
	o      Options
	err    error
	fence  inbox.Fence
	parked parkedTable

	replays  replayWatch
	topicIDs *topicIDs

	client       atomic.Pointer[kgo.Client]
	cutOff       context.CancelFunc // ends the client's requests, those that wait for other members too
	handlers     context.Context    // parent of every handler's; ends when a stop has waited long enough
	cut          context.CancelFunc
	running      sync.WaitGroup // workers, and loaders of parked keys
	slots        chan struct{}
	round        atomic.Pointer[round]
	ill          atomic.Bool               // the database is among the problems
	perPartition atomic.Int64              // bytes
	repeats      atomic.Bool               // the last event that was done step by step had been applied before
	dropped      atomic.Pointer[time.Time] // when the idle connections were last closed

	mu       sync.Mutex
	started  bool
	stopped  bool
	joined   bool
	parts    map[topicPartition]*partition
	problems map[string]*problem

	commits chan struct{} // one commit at a time, gathering included
	alone   chan struct{} // one letter at a time, of those that were too large together
	fatal   chan error
}

// New returns a consumer. It opens nothing. Wrong options are reported by Run, all at once.
func New(options Options) *Consumer {
	o := options.withDefaults()
	c := &Consumer{
		o: o, parts: map[topicPartition]*partition{}, problems: map[string]*problem{}, fatal: make(chan error, 1),
		commits: make(chan struct{}, 1), alone: make(chan struct{}, 1), replays: replayWatch{turn: make(chan struct{}, 1)},
		topicIDs: newTopicIDs(),
	}
	c.handlers, c.cut = context.WithCancel(context.Background())
	if err := errors.Join(o.check(), checkHandler(options.Handler)); err != nil {
		c.err = fmt.Errorf("configure consumer %q: %w", o.Group, err)
		return c
	}
	if c.fence = o.Fence; c.fence == nil {
		box := inbox.New(o.Dialect, o.Group, o.Inbox)
		c.fence, c.err = box, box.Err()
	}
	c.parked = newParkedTable(o.Dialect, o.ParkedTable)
	c.slots = make(chan struct{}, o.MaxConcurrency)
	return c
}

// Run reads and applies events until ctx ends; then it takes no more, waits for running handlers
// within Options.ShutdownTimeout, commits what is done, leaves the group and returns nil. A Kafka that is
// silent adds at most 5 seconds, 1.5 of them when there is nothing to commit. Run waits for
// a database or a Kafka that is away. Errors are wrong options or registrations, a wrong table, and a lost offset where
// Options.OffsetLost says to stop. A consumer runs once.
func (c *Consumer) Run(ctx context.Context) error {
	if !c.start() {
		return cmp.Or(c.err, errors.New("run consumer: Run can be called only once"))
	}
	defer c.finish()
	if c.err != nil {
		return c.err
	}
	defer func() { c.cut() }()
	if err := c.awaitTables(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	c.o.Logger.Info("consumer starting", "group", c.o.Group, "topics", c.o.Topics, "on_failure", c.o.OnFailure.String())
	for {
		if err := c.session(ctx); err != nil || ctx.Err() != nil {
			return err
		}
		select {
		case err := <-c.fatal:
			return err
		default:
		}
		c.handlers, c.cut = context.WithCancel(context.Background())
		c.mu.Lock()
		c.joined = false
		c.problems = map[string]*problem{}
		c.ill.Store(false)
		c.mu.Unlock()
	}
}

// session is the life of one Kafka client. It also ends, with nil, when a recreated topic calls for a new client.
func (c *Consumer) session(ctx context.Context) error {
	client, err := c.newClient()
	if err != nil {
		return err
	}
	defer c.cutOff()
	c.client.Store(client)
	defer remind(joinPatience, c.tellWaiting)()
	reading, stop := context.WithCancel(ctx)
	defer stop()
	var loops sync.WaitGroup
	loops.Go(func() { c.watchKafka(reading); stop() })
	loops.Go(func() { c.poll(reading) })
	loops.Go(func() { c.commitOften(reading) })
	loops.Go(func() { c.compareRetention(reading) })
	loops.Go(func() { c.reportBlocked(reading) })
	select {
	case <-reading.Done():
	case err = <-c.fatal:
	}
	stop()
	loops.Wait()
	c.drain()
	return err
}

func (c *Consumer) start() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	first := !c.started
	c.started = true
	return first
}

func (c *Consumer) finish() {
	if c.err == nil && c.borrowsConnections() {
		_ = c.o.DB.Close()
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
}

// fail ends Run with an error; only the first counts.
func (c *Consumer) fail(err error) {
	select {
	case c.fatal <- err:
	default:
	}
}

// log returns a logger that names an event, without anything of its content. Names that it does not have are left out;
// its place it always has.
func (c *Consumer) log(e Event) *slog.Logger {
	about := []any{"group", c.o.Group}
	for _, name := range [][2]string{{"event_id", e.ID}, {"event_type", e.Type}, {"aggregate_id", e.AggregateID}, {"trace_id", traceID(e)}} {
		if name[1] != "" {
			about = append(about, name[0], name[1])
		}
	}
	return c.o.Logger.With(append(about, "topic", e.Topic, "partition", e.Partition, "offset", e.Offset)...)
}

// traceID returns the trace id of a W3C traceparent header, or "".
func traceID(e Event) string {
	if parts := strings.Split(string(e.Header("traceparent")), "-"); len(parts) >= 4 && len(parts[1]) == 32 {
		return parts[1]
	}
	return ""
}

// logAttempt is log for the nth attempt at an event; from is the topic that it came back by.
func (c *Consumer) logAttempt(p *partition, j *job, n int) *slog.Logger {
	log := c.log(j.event).With("attempt", n, "retry_count", j.past+j.item.attempt)
	if p.source.kind != origin {
		log = log.With("from", p.at.topic)
	}
	return log
}

// slot waits until one more handler may run; false when the partition closes first.
func (c *Consumer) slot(shut <-chan struct{}) bool {
	select {
	case c.slots <- struct{}{}:
		return true
	case <-shut:
		return false
	}
}

func (c *Consumer) freeSlot() { <-c.slots }
