package deadletters

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/kafka/txnguard"
	"github.com/postrider/postrider/relay/internal/task"
)

// transactionTimeout is how long a transaction may stay open when nobody ends it: readers of committed records wait for
// it. Whoever acts on the topic next ends it sooner.
const transactionTimeout = time.Minute

// timeout prefers the transaction timeout that the clients were configured with, if any.
func (t *Topic) timeout() time.Duration {
	return cmp.Or(t.clients.TransactionTimeout(), transactionTimeout)
}

// transactionalID is one for all who act on the topic.
func (t *Topic) transactionalID() string { return t.name + ".postrider" }

// writer acts in transactions. After an error it is of no more use, unless a topic refused a record and the transaction was
// aborted in good order: its client could take the transactional id back from who has it by now.
type writer struct {
	topic string
	c     *kgo.Client
	guard *txnguard.Guard // of c
	stale bool            // c must not begin another transaction
	owner *Topic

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
	w := &writer{topic: t.name, owner: t}
	if _, _, err := w.connect(ctx); err != nil {
		return nil, err
	}
	return w, nil
}

// connect replaces the writer's client and returns the new producer.
func (w *writer) connect(ctx context.Context) (id int64, epoch int16, err error) {
	t, guard := w.owner, &txnguard.Guard{}
	c, err := t.clients.Client(
		kgo.WithHooks(w, guard),
		kgo.TransactionalID(t.transactionalID()), kgo.TransactionTimeout(t.timeout()),
		kgo.RecordPartitioner(partitioner{audits: t.name}), kgo.ProducerLinger(0),
		kgo.UnknownTopicRetries(20), // a topic just made may be known to one broker and not to another
	)
	if err != nil {
		return 0, 0, fmt.Errorf("create a Kafka client: %w", err)
	}
	if id, epoch, err = c.ProducerID(ctx); err != nil {
		c.Close()
		return 0, 0, fmt.Errorf("begin transaction: %w", because(ctx, err))
	}
	if w.c != nil {
		w.close()
	}
	w.c, w.guard, w.stale = c, guard, false
	return id, epoch, nil
}

// renew moves to the next producer epoch. If one was skipped, another run may have acted on the same records.
func (w *writer) renew(ctx context.Context) error {
	lastID, lastEpoch := w.guard.Producer()
	id, epoch, err := w.connect(ctx)
	if err == nil && (id != lastID || epoch != lastEpoch+1) {
		return fmt.Errorf("begin transaction: %w", kerr.ProducerFenced)
	}
	return err
}

func (w *writer) end(ctx context.Context, how kgo.TransactionEndTry) error {
	ctx, cancel := context.WithTimeout(ctx, w.owner.timeout()) // The client would retry for as long as the broker is down.
	defer cancel()
	err := w.c.EndTransaction(ctx, how)
	w.stale = err == nil && !w.guard.Reusable(ctx, w.c, how)
	return err
}

func (w *writer) close() { w.c.Close() }

// commit writes all records in one transaction, or none.
func (w *writer) commit(ctx context.Context, recs []*kgo.Record) error {
	if err := w.produce(ctx, recs); err != nil {
		return w.abort(ctx, err)
	}
	err := w.end(ctx, kgo.TryCommit)
	if err == nil {
		return nil
	}
	// Also one who was overtaken may have been so after the commit.
	return fmt.Errorf("commit transaction: %w; the outcome is unknown: list the records again to see it; it is safe to try again", because(ctx, err))
}

// produce begins a transaction and hands the records over. All of them must be acknowledged: the client would commit
// what the broker took.
func (w *writer) produce(ctx context.Context, recs []*kgo.Record) error {
	// A quota's pause is spent between transactions, where it counts against no timeout.
	if !task.Sleep(ctx, time.Until(time.Unix(0, w.throttledUntil.Load()))) {
		return context.Cause(ctx)
	}
	if w.stale {
		if err := w.renew(ctx); err != nil {
			return err
		}
	}
	if err := w.guard.Begin(ctx, w.c); err != nil {
		return fmt.Errorf("begin transaction: %w", err)
	}
	within, cancel := context.WithTimeout(ctx, w.owner.timeout()/2)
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
		err = w.end(ctx, kgo.TryAbort)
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
