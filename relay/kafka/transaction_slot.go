package kafka

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/broker/txnguard"
	sharing "github.com/postrider/postrider/relay/internal/share"
)

// A slot is a place for one transaction at a time, from its first record until the table shows what it
// committed. Its progress records are named after it, so that the next transaction of the slot replaces them: not
// before their rows are marked.
type slot struct {
	t        *Transactions
	number   int             // among those of the flow
	ended    time.Time       // of its last transaction; the flow's own
	met      bool            // the client has had answers for records; the flow's own
	timeout  time.Duration   // of the client's transactions; the flow's own
	guard    *txnguard.Guard // of the client; the flow's own
	keepID   bool            // the next client takes over the last one's id; the flow's own
	oversize bool            // the client has room for an oversize record; the flow's own

	mu     sync.Mutex
	client *kgo.Client
	id     string
	base   *client // the sink's own client when this one was made: a topic that was made anew ages both
}

// transactionTimeout is the default of transaction.timeout.ms.
const transactionTimeout = 15 * time.Second

// maxTransactionTimeout is the brokers' default transaction.max.timeout.ms.
const maxTransactionTimeout = 15 * time.Minute

// shortestTransaction is the timeout that brokers must accept. A longer one is lowered until they do.
func (c *Config) shortestTransaction() time.Duration {
	return min(c.transactionTimeout, transactionTimeout)
}

// timeoutFor returns the transaction timeout for a Write of so many bytes. It has few values, since changing it takes a
// new client.
func (t *Transactions) timeoutFor(bytes int64) time.Duration {
	s := t.base
	acks := max(t.patience.now, t.patienceFirst.now) - t.patience.least
	transfer := min(s.window.transferTime(bytes)/3, s.cfg.requestTimeout)
	t.delay.record(s.throttle.longest.get() + s.stepTimeout(0) + acks + transfer)
	needed := maxTransactionTimeout
	switch delay := t.delay.get(); {
	case delay <= s.cfg.shortestTransaction()/5:
		needed = 0
	case delay <= 30*time.Second:
		needed = time.Minute
	case delay <= 2*time.Minute:
		needed = 5 * time.Minute
	}
	return min(max(needed, s.cfg.transactionTimeout), t.maxTimeout)
}

// choose swaps a slot for the best idle one: the one that was used last, among those whose markers have been written.
// A client that is used often keeps its request buffers, and slots that are never needed never connect.
func (t *Transactions) choose(ctx context.Context, s *slot) *slot {
	// Among many outboxes, another client for each costs more than waiting for the markers.
	slowToConnect := sharing.From(ctx) != nil || t.base.network.delay(1, 0) >= 250*time.Millisecond
	usable := func(s *slot) bool { return s.connected() && (slowToConnect || time.Since(s.ended) > 5*markersTake) }
	for n := len(t.idle); n > 0; n-- {
		other := <-t.idle
		if usable(other) && (!usable(s) || other.ended.After(s.ended)) || !usable(s) && other.ended.Before(s.ended) {
			s, other = other, s
		}
		t.idle <- other
	}
	return s
}

func (s *slot) connected() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.client != nil
}

// open returns the slot's client, or creates one. With oversize, it has room for such a record.
func (s *slot) open(ctx context.Context, timeout time.Duration, oversize bool) (c *kgo.Client, id string, err error) {
	base := s.t.base.current()
	s.mu.Lock()
	c, id, old := s.client, s.id, s.base
	s.mu.Unlock()
	if c != nil && old == base && s.timeout == timeout && s.oversize == oversize {
		return c, id, nil
	}
	s.close()
	if !s.keepID {
		id = s.t.nextID()
	}
	s.met, s.timeout, s.guard, s.keepID = false, timeout, &txnguard.Guard{}, false
	opts := append(s.t.clientOptions(id, timeout), kgo.WithHooks(s.guard))
	if s.oversize = oversize; oversize {
		opts = append(opts, s.t.base.cfg.oversizeOptions(id)...)
	}
	if c, err = s.t.base.newSeededClient(opts...); err != nil {
		return nil, "", fmt.Errorf("create a transactional client: %w", err)
	}
	if !s.keep(c, id, base) {
		c.Close()
		return nil, "", kgo.ErrClientClosed
	}
	if _, _, err := c.ProducerID(ctx); err != nil {
		if least := s.t.base.cfg.shortestTransaction(); errors.Is(err, kerr.InvalidTransactionTimeout) && timeout > least {
			s.t.maxTimeout = max(timeout/2, least)
			return s.open(ctx, s.t.maxTimeout, oversize)
		}
		return nil, "", fmt.Errorf("initialize transactional id %s: %w", id, err)
	}
	return c, id, nil
}

// keep is refused once the sink has been closed.
func (s *slot) keep(c *kgo.Client, id string, base *client) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.t.life.Err() != nil {
		return false
	}
	s.client, s.id, s.base = c, id, base
	return true
}

// close lets go of the client. Whatever it had open can not be committed any more by this relay.
func (s *slot) close() {
	s.mu.Lock()
	c := s.client
	s.client = nil
	s.mu.Unlock()
	if c != nil {
		c.Close()
	}
}

func (t *Transactions) nextID() string {
	group, _ := t.g.control()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.number++
	return t.id(group, int64(t.number))
}

func (t *Transactions) id(group string, number int64) string {
	return fmt.Sprintf("%s/%s/%d/%d", group, t.g.run(), t.flow, number)
}

func (t *Transactions) clientOptions(id string, timeout time.Duration) []kgo.Opt {
	var opts []kgo.Opt
	if timeout <= transactionTimeout {
		opts = append(opts, t.overhead())
	}
	return append(opts,
		kgo.TransactionalID(id),
		kgo.TransactionTimeout(timeout),
		t.g.protocol().versions(),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ConcurrentTransactionsBackoff(5*time.Millisecond),
	)
}

// overhead: a connection that swallows must be given up long before a transaction times out.
func (t *Transactions) overhead() kgo.Opt {
	return kgo.RequestTimeoutOverhead(min(t.base.stepTimeout(3*time.Second), t.base.cfg.requestTimeout/2))
}
