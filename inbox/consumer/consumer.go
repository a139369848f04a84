package consumer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/kafka"
)

// Consumer is one member of a consumer group. It runs once, and its methods are safe for concurrent use.
type Consumer struct {
	o       Options
	err     error    // What is wrong with the options.
	applier *applier // It is nil if they are wrong.
	started atomic.Bool
	stopped atomic.Pointer[error] // It is the result of Run, once that has returned.
}

// New returns a consumer that has not connected yet. Run reports any mistakes in the options.
func New(options Options) *Consumer {
	c := &Consumer{o: options.withDefaults()}
	if err := errors.Join(c.o.check(), checkHandler(options.Handler)); err != nil {
		c.err = fmt.Errorf("configure consumer %q: %w", c.o.Group, err)
	} else if c.o.Fence == nil {
		setDefault(&c.o.Inbox.Table, "inbox_events")
		box := inbox.New(c.o.Dialect, c.o.Group, c.o.Inbox)
		c.o.Fence, c.o.ownFence, c.err = box, true, box.Err()
	}
	if c.err == nil {
		c.o.standardInbox = options.Fence == nil && options.Inbox.Table == "" && options.Inbox.Columns == inbox.Columns{}
		c.applier = newApplier(&c.o)
		c.applier.member = newMember(c.applier)
	}
	return c
}

func newMember(a *applier) *kafka.Member {
	_, watermark := a.Fence.(*inbox.Watermark)
	c := kafka.Config{
		Group: a.Group, InstanceID: a.InstanceID, Topics: a.Topics, CreateTopics: kafka.TopicLayout(*a.CreateTopics), Kafka: a.Kafka,
		FromLatest: a.Start == Latest, ContinueOnLoss: a.OffsetLost == ContinueOnLoss, KeylessUnordered: a.KeylessUnordered,
		IDsByOffset: watermark || a.ID.Missing == inbox.IDFromPosition,
		Concurrency: a.Concurrency, Batch: a.Batch, MaxBufferedBytes: a.MaxBufferedBytes, Budget: a.budget, PipelineDepth: 1,
		CommitInterval: a.CommitInterval, RevokeTimeout: a.RevokeTimeout, ShutdownTimeout: a.ShutdownTimeout, StallAfter: a.pool.StallAfter,
		Positions: a.positions.Table, Backoff: a.backoff, Applier: a, Health: &a.health, Log: a.Logger, OnLag: a.Hooks.Lag, OnSession: a.monitor,
	}
	for _, r := range a.RetryTopics {
		c.RetryTopics = append(c.RetryTopics, r.Topic)
	}
	if !a.holds() {
		c.DeadLetterTopic, c.ReplayTopic = a.DeadLetterTopic, a.replayTopic()
	}
	if a.Pipeline != nil && a.TxOptions == nil {
		c.PipelineDepth = a.PipelineDepth
	}
	return kafka.New(c)
}

// Run applies events until ctx ends. It then waits up to Options.ShutdownTimeout for running handlers, commits its offsets,
// leaves the group and returns nil. That takes up to 5 seconds longer if Kafka does not answer, and 2 if the database does not.
//
// Run waits out an unavailable database or Kafka. It also waits, and Ready says why, if the group has read its topics with
// another database, or unread records have expired. It returns an error for wrong options or registrations, for a missing or
// unsuitable table, and for a truncated log unless Options.OffsetLost accepts that.
func (c *Consumer) Run(ctx context.Context) (err error) {
	if c.started.Swap(true) {
		return cmp.Or(c.err, errors.New("run consumer: Run can be called only once"))
	}
	if c.o.Hooks.Running != nil {
		if end := c.o.Hooks.Running(c.o.Group, c.up); end != nil {
			defer func() { end(err) }()
		}
	}
	defer c.stopped.Store(&err)
	if c.err != nil {
		return c.err
	}
	a := c.applier
	defer a.pool.Open()()
	defer a.claimBudget()()
	if err := a.awaitTables(ctx); err != nil || ctx.Err() != nil {
		return err
	}
	a.Logger.Info("consumer starting", "topics", a.Topics, "on_failure", a.OnFailure.String())
	return a.member.Run(ctx)
}

// Ready returns nil while the consumer is in its group and can apply events. Otherwise the error gives every reason: the
// database or Kafka is unavailable, a topic is missing, unreadable or unwritable, or an event, a partition or the connection
// pool has stood still for 30 seconds (or a higher Options.SlowHandler). During a pause, it wraps only ErrPaused.
//
// Use it for alerts. One failing event makes it fail, so it should not stop a service's own traffic.
func (c *Consumer) Ready() error {
	switch stopped := c.stopped.Load(); {
	case stopped != nil && *stopped != nil:
		return fmt.Errorf("consumer %s has stopped: %w", c.o.Group, *stopped)
	case stopped != nil:
		return fmt.Errorf("consumer %s has stopped", c.o.Group)
	case c.applier == nil:
		return cmp.Or(c.err, errors.New("the consumer was not created by New"))
	case c.applier.member.PausedAt() != nil:
		return fmt.Errorf("consumer %s is %w", c.o.Group, ErrPaused)
	case c.applier.member.Joining():
		return errors.Join(fmt.Errorf("consumer %s has not joined its group yet", c.o.Group), c.applier.health.Err())
	}
	return c.applier.health.Err()
}

// PartitionStatus describes a partition that the consumer owns.
type PartitionStatus struct {
	Topic         string
	Partition     int32
	Committed     int64 // The group's offset as this consumer last committed it, or -1.
	Lag           int64 // The records from the oldest unfinished one to the end, as of the last fetch.
	BufferedBytes int
	Paused        bool // The consumer is paused, or the partition's share of Options.MaxBufferedBytes is full.
}

// Status returns the partitions that the consumer owns, ordered by topic and number.
func (c *Consumer) Status() []PartitionStatus {
	status := []PartitionStatus{}
	if c.applier != nil {
		for _, p := range c.applier.member.Owned() {
			status = append(status, PartitionStatus(p.Status()))
		}
	}
	slices.SortFunc(status, func(a, b PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return status
}
