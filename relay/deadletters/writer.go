package deadletters

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

// transactionTimeout is how long a transaction may stay open when nobody ends it: readers of committed records wait for
// it. Whoever acts on the topic next ends it sooner.
const transactionTimeout = time.Minute

// transactionalID is one for all who act on the topic.
func (t *Topic) transactionalID() string { return t.name + ".postrider" }

// writer acts in transactions. After an error it is of no more use, unless a topic refused a record and the transaction was
// aborted in good order: its client could take the transactional id back from who has it by now.
type writer struct {
	topic string
	c     *kgo.Client

	throttledUntil atomic.Int64 // Unix nanoseconds
}

// OnBrokerThrottle implements kgo.HookBrokerThrottle.
func (w *writer) OnBrokerThrottle(_ kgo.BrokerMetadata, pause time.Duration, _ bool) {
	for end := time.Now().Add(pause).UnixNano(); ; {
		if old := w.throttledUntil.Load(); old >= end || w.throttledUntil.CompareAndSwap(old, end) {
			return
		}
	}
}

// begin takes the transactional id over: what an earlier owner has open is aborted, and it cannot commit any more.
func (t *Topic) begin(ctx context.Context) (*writer, error) {
	w := &writer{topic: t.name}
	c, err := t.clients.Client(
		kgo.WithHooks(w),
		kgo.TransactionalID(t.transactionalID()), kgo.TransactionTimeout(transactionTimeout),
		kgo.RecordPartitioner(partitioner{audits: t.name}), kgo.ProducerLinger(0),
		kgo.UnknownTopicRetries(20), // a topic just made may be known to one broker and not to another
	)
	if err != nil {
		return nil, fmt.Errorf("create a Kafka client: %w", err)
	}
	w.c = c
	if _, _, err := c.ProducerID(ctx); err != nil {
		w.close()
		return nil, fmt.Errorf("begin transaction: %w", because(ctx, err))
	}
	return w, nil
}

func (w *writer) close() { w.c.Close() }

// commit writes all records in one transaction, or none.
func (w *writer) commit(ctx context.Context, recs []*kgo.Record) error {
	if err := w.produce(ctx, recs); err != nil {
		return w.abort(ctx, err)
	}
	err := w.c.EndTransaction(ctx, kgo.TryCommit)
	if err == nil {
		return nil
	}
	// Also one who was overtaken may have been so after the commit.
	return fmt.Errorf("commit transaction: %w; the outcome is unknown: check postrider deadletters list; it is safe to try again", because(ctx, err))
}

// produce begins a transaction and hands the records over. All of them must be acknowledged: the client would commit
// what the broker took.
func (w *writer) produce(ctx context.Context, recs []*kgo.Record) error {
	// A quota's pause is spent between transactions, where it counts against no timeout.
	if err := rest(ctx, time.Until(time.Unix(0, w.throttledUntil.Load()))); err != nil {
		return err
	}
	if err := w.c.BeginTransaction(); err != nil {
		return fmt.Errorf("begin transaction: %w", err)
	}
	within, cancel := context.WithTimeout(ctx, transactionTimeout/2)
	defer cancel()
	var mu sync.Mutex
	var first error
	left := len(recs)
	done := make(chan struct{})
	for _, rec := range recs {
		w.c.Produce(within, rec, func(r *kgo.Record, err error) {
			mu.Lock()
			defer mu.Unlock()
			if err != nil && first == nil {
				first = &writeError{r.Topic, headers(r)[consumer.HeaderReplayOf], err}
			}
			if left--; left == 0 {
				close(done)
			}
		})
	}
	select {
	case <-done:
	case <-within.Done():
		return fmt.Errorf("write records: the broker is not responding: %w", context.Cause(within))
	}
	mu.Lock()
	defer mu.Unlock()
	return first
}

// writeError is why a topic did not take a record.
type writeError struct {
	topic  string
	letter string // topic-partition-offset; empty for an audit record
	err    error
}

func (e *writeError) Error() string { return fmt.Sprintf("write to topic %s: %s", e.topic, e.err) }
func (e *writeError) Unwrap() error { return e.err }

// abort spares readers the transaction's timeout, if the broker still listens to us, and returns why.
func (w *writer) abort(ctx context.Context, why error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	err := w.c.AbortBufferedRecords(ctx)
	if err == nil {
		err = w.c.EndTransaction(ctx, kgo.TryAbort)
	}
	if err != nil && errors.Is(why, kerr.MessageTooLarge) {
		return fmt.Errorf("abort transaction: %w", err)
	}
	return why
}

// because puts what ended a context before the client's account of it.
func because(ctx context.Context, err error) error {
	var broker *kerr.Error
	if cause := context.Cause(ctx); cause != nil && !errors.As(err, &broker) {
		return cause
	}
	return err
}

// partitioner puts audit records beside their letters, and keys where the Java client puts them.
type partitioner struct{ audits string }

func (p partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	if topic == p.audits {
		return kgo.ManualPartitioner().ForTopic(topic)
	}
	return kgo.StickyKeyPartitioner(nil).ForTopic(topic)
}
