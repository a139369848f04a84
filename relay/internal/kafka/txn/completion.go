package txn

import (
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/task"
)

// A transaction is still completing when its commit returns: the brokers write its markers, and the coordinator then
// replicates one more record. A leader that gets the id's next record before that retries it in steps of 20 ms, whereas
// AddPartitionsToTxn is retried here in short ones. Nothing in this file decides an outcome, so a wrong estimate only costs time.
const (
	// markerDelay is how long brokers usually take to write the markers. Without replicas, the transaction is then complete.
	markerDelay = 10 * time.Millisecond
	// longestCompletion is twice the default replica.fetch.wait.max.ms; see hastenCompletion.
	longestCompletion = time.Second
	// completionRequests is how many requests follow one transaction. Only one that arrives after the markers helps.
	completionRequests = 3
	// fewPartitions bounds the events' partitions. With more, the next transaction tends to need AddPartitionsToTxn anyway.
	fewPartitions = 2
)

// completed reports whether the slot's last transaction has probably completed.
func (s *slot) completed() bool {
	if s.producer.conn.Brokers() == 1 {
		return time.Since(s.endedAt) > markerDelay
	}
	return s.complete != nil && s.complete.Load() || time.Since(s.endedAt) > longestCompletion
}

// hastenCompletion sends the coordinator a few empty requests in the background. On a quiet cluster, a transaction's last record is
// not replicated until the coordinator handles some request or its followers' fetches time out.
//
// The requests must not name the transaction. To describe it, a broker checks the user's ACLs on __consumer_offsets, and
// writes each denial to its security log.
func (x *transaction) hastenCompletion() {
	if x.conn.Brokers() == 1 || len(x.queues) > fewPartitions {
		return
	}
	life, coordinator, complete := x.life, x.client.Broker(int(x.slot.coordinator.Load())), new(atomic.Bool) // x holds the payloads.
	x.slot.complete = complete
	x.conn.Go(func() {
		for range completionRequests {
			if !task.Sleep(life, markerDelay*3/2) {
				return
			}
			// A deadline would close the connection that the id's next transaction uses. The client has its own timeouts.
			if _, err := coordinator.Request(life, kmsg.NewPtrDescribeTransactionsRequest()); err != nil {
				return
			}
		}
		complete.Store(true)
	})
}

// lastCoordinator is the id of the broker that answered a client's last EndTxn. The client does not export its coordinator.
type lastCoordinator struct{ atomic.Int32 }

var _ kgo.HookBrokerRead = (*lastCoordinator)(nil)

// OnBrokerRead implements kgo.HookBrokerRead.
func (c *lastCoordinator) OnBrokerRead(broker kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err == nil && kmsg.Key(key) == kmsg.EndTxn {
		c.Store(broker.NodeID)
	}
}
