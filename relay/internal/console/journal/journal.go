// Package journal is the Kafka topic, of one partition, through which the consoles of an outbox's relays share their state.
package journal

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/ops"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	timeout    = 3 * time.Second
	patience   = 15 * time.Second // a busy cluster takes seconds to elect a leader, or to make a new topic usable
	retryAfter = 10 * time.Second // so that an outage of Kafka does not slow down every page
	pause      = 100 * time.Millisecond
	history    = 20_000 // records that a starting relay reads
)

// Effort says how hard a call tries.
type Effort int

const (
	// Once makes one short attempt, and none soon after a failure. It suits calls that are repeated anyway.
	Once Effort = iota
	// Persist retries until Kafka refuses or 15 seconds have passed. It suits calls whose loss a user would notice.
	Persist
)

func (e Effort) limit() time.Duration {
	if e == Persist {
		return ops.TimeLimit(patience)
	}
	return ops.TimeLimit(timeout)
}

// Refused reports whether Kafka gave an answer that waiting does not change, such as a missing ACL.
func Refused(err error) bool {
	answer, ok := errors.AsType[*kerr.Error](err)
	return ok && !answer.Retriable
}

func denied(err error) bool {
	return errors.Is(err, kerr.TopicAuthorizationFailed) || errors.Is(err, kerr.ClusterAuthorizationFailed)
}

func hint(err error) string {
	switch {
	case denied(err):
		return "allow this user to create, read and write that topic"
	case Refused(err):
		return "each relay's console works alone until Kafka accepts the request"
	}
	return "sharing resumes once Kafka is available"
}

// Topic is safe for concurrent use. It connects, and creates the topic, on first use.
type Topic struct {
	cfg  *store.Target
	log  *slog.Logger
	open context.Context // until Close
	stop context.CancelFunc

	busy    chan struct{} // a lock on the fields below, for which a caller can stop waiting
	client  *kgo.Client
	reader  *topicread.Reader
	next    int64
	failure error
	retryAt time.Time
}

// New returns the journal of an outbox.
func New(cfg *store.Target, log *slog.Logger) *Topic {
	open, stop := context.WithCancel(context.Background())
	return &Topic{cfg: cfg, log: log, open: open, stop: stop, busy: make(chan struct{}, 1)}
}

// name has the suffix to which no event can be routed.
func (t *Topic) name() string { return t.cfg.Outbox.Name + ".console.postrider" }

// Append writes a record, possibly twice. After an error it may have been written all the same.
func (t *Topic) Append(effort Effort, value []byte) error {
	return t.use(effort, func(ctx context.Context) error {
		done := make(chan error, 1)
		t.client.Produce(ctx, &kgo.Record{Topic: t.name(), Value: value}, func(_ *kgo.Record, err error) { done <- err })
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// ReadNew visits the records that it has not visited yet, in order.
func (t *Topic) ReadNew(effort Effort, visit func(written time.Time, value []byte)) error {
	return t.use(effort, func(ctx context.Context) error {
		parts, err := t.reader.Committed(ctx)
		if err != nil {
			return err
		}
		all := parts[0]
		if t.next > all.To { // the topic was recreated
			t.next = 0
		}
		return t.reader.Read(ctx, 0, topicread.Extent{From: max(all.From, t.next, all.To-history), To: all.To}, func(r *kgo.Record) error {
			t.next = r.Offset + 1
			visit(r.Timestamp, r.Value)
			return nil
		})
	})
}

func (t *Topic) use(effort Effort, f func(context.Context) error) error {
	select {
	case t.busy <- struct{}{}:
		defer func() { <-t.busy }()
	case <-time.After(effort.limit()):
		return context.DeadlineExceeded
	}
	if t.open.Err() != nil {
		return kgo.ErrClientClosed
	}
	if effort == Once && t.failure != nil && time.Now().Before(t.retryAt) {
		return t.failure
	}
	ctx, cancel := context.WithTimeout(t.open, effort.limit())
	defer cancel()
	err := t.attempt(ctx, f)
	for err != nil && effort == Persist && !Refused(err) && task.Sleep(ctx, pause) {
		err = t.attempt(ctx, f)
	}
	if err != nil && (t.failure == nil || denied(err) && !denied(t.failure)) && t.open.Err() == nil {
		t.log.Warn("the console cannot share previews, jobs and charts with other relays", "topic", t.name(), "error", err,
			"hint", hint(err))
	}
	t.failure, t.retryAt = err, time.Now().Add(retryAfter)
	return err
}

func (t *Topic) attempt(ctx context.Context, f func(context.Context) error) error {
	err := t.connect(ctx)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(t.open, Persist.limit())
		defer cancel()
		err = t.create(ctx)
	}
	if err == nil {
		err = f(ctx)
	}
	if err != nil {
		t.disconnect()
	}
	return err
}

func (t *Topic) connect(ctx context.Context) (err error) {
	if t.client != nil {
		return nil
	}
	t.client, err = t.cfg.Cluster.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(50*time.Millisecond), kgo.DisableClientMetrics())
	if err == nil {
		t.reader, err = topicread.New(ctx, t.client, t.name())
	}
	return err
}

func (t *Topic) create(ctx context.Context) error {
	err := copytopic.Create(ctx, t.client, t.name(), 1, t.cfg.TopicCreation().ReplicationFactor)
	if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		return err
	}
	for {
		if !task.Sleep(ctx, pause) {
			return context.Cause(ctx)
		}
		if t.reader, err = topicread.New(ctx, t.client, t.name()); !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return err
		}
	}
}

func (t *Topic) disconnect() {
	if t.client != nil {
		t.client.Close()
	}
	t.client = nil
}

// Close makes current and later calls fail.
func (t *Topic) Close() {
	t.stop()
	t.busy <- struct{}{}
	t.disconnect()
	<-t.busy
}
