package txn

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/txnguard"
)

// Slots is how many transactions of a flow may be committed but not yet marked. Three keep the brokers busy. With six, an id
// has rested for markerDelay when its turn comes, so that small transactions in quick succession can skip
// AddPartitionsToTxn, which is a fifth of their time.
const Slots = 6

// maxTransactionTimeout is the brokers' default transaction.max.timeout.ms.
const maxTransactionTimeout = 15 * time.Minute

// slot is a transactional client, and the key of its progress records. A transaction occupies it until its rows are marked,
// because the slot's next progress record replaces this one's under compaction.
type slot struct {
	producer *Producer
	number   int

	coordinator lastCoordinator

	// Only the write that has the turn uses these.
	endedAt  time.Time       // of its last transaction
	complete *atomic.Bool    // hastenCompletion has finished. It is nil if that sends nothing.
	warm     bool            // The client has had responses to records.
	timeout  time.Duration   // of the client's transactions
	guard    *txnguard.Guard // observes the client
	keepID   bool            // The next client reuses the transactional id.
	oversize bool            // The client has room for a request beyond max.request.size.
	growths  int64           // conn.PartitionCounts.Growths when the client was created

	mu     sync.Mutex
	client *kgo.Client
	id     string
	base   *conn.Client // the shared client when this one was created, since a recreated topic outdates both
}

// transactionTimeout returns the timeout for a write of so many bytes. It has few values, since a change takes a new client.
func (p *Producer) transactionTimeout(bytes int64) time.Duration {
	c := p.conn
	acks := max(p.ackTimeout.next, p.firstAckTimeout.next) - p.ackTimeout.least
	transfer := min(c.Window.TransferTime(bytes)/3, c.Config.RequestTimeout)
	p.clusterDelay.Record(c.LongestThrottle() + c.StepTimeout(0) + acks + transfer)
	needed := maxTransactionTimeout
	switch delay := p.clusterDelay.Get(); {
	case delay <= c.Config.MinTransactionTimeout()/5:
		needed = 0
	case delay <= 30*time.Second:
		needed = time.Minute
	case delay <= 2*time.Minute:
		needed = 5 * time.Minute
	}
	return min(max(needed, c.Config.TransactionTimeout), p.maxTimeout)
}

// bestSlot swaps a slot for the free one that was used last, among those whose markers have been written. A client that is
// used often keeps its request buffers, and slots that are never needed never connect.
func (p *Producer) bestSlot(s *slot) *slot {
	// Among many outboxes, another client for each costs more than waiting for the markers.
	slowToConnect := p.conn.Options.Shared != nil || p.conn.Network.Delay(1, 0) >= 250*time.Millisecond
	usable := func(s *slot) bool { return s.connected() && (slowToConnect || time.Since(s.endedAt) > 5*markerDelay) }
	for n := len(p.free); n > 0; n-- {
		other := <-p.free
		if usable(other) && (!usable(s) || other.endedAt.After(s.endedAt)) || !usable(s) && other.endedAt.Before(s.endedAt) {
			s, other = other, s
		}
		p.free <- other
	}
	return s
}

func (s *slot) connected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.client != nil
}

// open returns the slot's client, or creates one. With oversize, it has room for a request beyond max.request.size.
func (s *slot) open(ctx context.Context, timeout time.Duration, oversize bool) (client *kgo.Client, id string, err error) {
	p := s.producer
	base, growths := p.conn.Client(), p.conn.Network.Partitions.Growths()
	s.mu.Lock()
	client, id, current := s.client, s.id, s.base == base
	s.mu.Unlock()
	if client != nil && current && s.timeout == timeout && s.oversize == oversize && s.growths == growths {
		return client, id, nil
	}
	if s.close(); !s.keepID {
		p.lastID++
		id = p.idFor(p.lastID)
	}
	s.warm, s.timeout, s.guard, s.keepID, s.oversize, s.growths = false, timeout, &txnguard.Guard{}, false, oversize, growths
	if client, err = p.conn.NewClient(s.clientOptions(id)...); err != nil {
		return nil, "", fmt.Errorf("create a transactional client: %w", err)
	}
	if !s.install(client, id, base) {
		client.Close()
		return nil, "", kgo.ErrClientClosed
	}
	if _, _, err := client.ProducerID(ctx); err != nil {
		if least := p.conn.Config.MinTransactionTimeout(); errors.Is(err, kerr.InvalidTransactionTimeout) && timeout > least {
			p.maxTimeout = max(timeout/2, least)
			return s.open(ctx, p.maxTimeout, oversize)
		}
		return nil, "", fmt.Errorf("initialize transactional id %s: %w", id, err)
	}
	return client, id, nil
}

// install fails once the Producer is closed.
func (s *slot) install(client *kgo.Client, id string, base *conn.Client) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.producer.life.Err() != nil {
		return false
	}
	s.client, s.id, s.base = client, id, base
	return true
}

// close closes the client. This relay can then no longer commit what that had open.
func (s *slot) close() {
	s.mu.Lock()
	client := s.client
	s.client = nil
	s.mu.Unlock()
	if client != nil {
		client.Close()
	}
}

func (p *Producer) idFor(number int) string {
	return p.control.TransactionalID(fmt.Sprintf("%d/%d", p.flow, number))
}

func (s *slot) clientOptions(id string) []kgo.Opt {
	p := s.producer
	opts := []kgo.Opt{
		kgo.TransactionalID(id),
		kgo.TransactionTimeout(s.timeout),
		p.control.Protocol().Versions(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConcurrentTransactionsBackoff(5 * time.Millisecond),
		kgo.WithHooks(s.guard, &s.coordinator),
	}
	if s.timeout <= settings.DefaultTransactionTimeout {
		opts = append(opts, p.requestOverhead())
	}
	if s.oversize {
		opts = append(opts, settings.AnyRequestSize(), kgo.ProducerBatchMaxBytes(settings.AnyBatchSize))
	}
	return opts
}

// requestOverhead makes a client give up on an unresponsive connection long before a transaction times out.
func (p *Producer) requestOverhead() kgo.Opt {
	return kgo.RequestTimeoutOverhead(min(p.conn.StepTimeout(3*time.Second), p.conn.Config.RequestTimeout/2))
}
