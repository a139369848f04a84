// Package txnguard tells whether a request of one Kafka transaction could take effect in the producer's next.
//
// Before transactions v2 (KIP-890), consecutive transactions share a producer epoch, so brokers cannot tell their
// requests apart. franz-go retries a request after a broken connection without reporting it. If the first copy of an
// EndTxn then arrives late, it ends whichever transaction is open.
package txnguard

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Guard observes one transactional client. Install it with kgo.WithHooks.
type Guard struct {
	// Writes minus responses. Counting errors instead would race: franz-go may retry before it calls HookBrokerE2E.
	unanswered atomic.Int64

	id    int64 // the producer that began the last transaction
	epoch int16
}

var (
	_ kgo.HookBrokerWrite = (*Guard)(nil)
	_ kgo.HookBrokerRead  = (*Guard)(nil)
)

// OnBrokerWrite implements kgo.HookBrokerWrite. A failed write counts too, since it may have reached the network.
func (g *Guard) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if transactional(key) {
		g.unanswered.Add(1)
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (g *Guard) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err == nil && transactional(key) {
		g.unanswered.Add(-1)
	}
}

func transactional(key int16) bool {
	switch kmsg.Key(key) {
	case kmsg.Produce, kmsg.AddPartitionsToTxn, kmsg.AddOffsetsToTxn, kmsg.TxnOffsetCommit, kmsg.EndTxn:
		return true
	}
	return false
}

// Begin begins a transaction and remembers its producer.
func (g *Guard) Begin(ctx context.Context, c *kgo.Client) (err error) {
	if err = c.BeginTransaction(); err == nil {
		g.id, g.epoch, err = c.ProducerID(ctx)
	}
	return err
}

// Producer returns the producer that began the last transaction.
func (g *Guard) Producer() (id int64, epoch int16) { return g.id, g.epoch }

// Unanswered reports whether a transactional request may still be on its way to a broker.
func (g *Guard) Unanswered() bool { return g.unanswered.Load() > 0 }

// Reusable reports whether c may begin another transaction after ending one successfully.
//
// It looks at the epoch and not at the cluster's features, which can change at any time. An epoch must not outlive an
// abort either: the client reuses the sequence numbers of failed records, and a broker that did append those would
// acknowledge the new ones as duplicates.
func (g *Guard) Reusable(ctx context.Context, c *kgo.Client, how kgo.TransactionEndTry) bool {
	id, epoch, err := c.ProducerID(ctx)
	if err != nil {
		return false
	}
	return id != g.id || epoch != g.epoch || how == kgo.TryCommit && !g.Unanswered()
}
