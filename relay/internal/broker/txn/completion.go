package txn

import (
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/broker/conn"
)

// A transaction is still completing when its commit returns: the brokers write its markers, and the coordinator then
// replicates one more record. A leader that gets the id's next record before that retries it in steps of 20 ms, whereas
// AddPartitionsToTxn is retried here in short ones. Nothing in this file decides an outcome, so a wrong answer only costs time.
const (
	// markerDelay is how long brokers usually take to write the markers. Without replicas, the transaction is then complete.
	markerDelay = 10 * time.Millisecond
	// longestCompletion is twice the default replica.fetch.wait.max.ms; see watchCompletion.
	longestCompletion = time.Second
	// completionChecks bounds the requests for one transaction.
	completionChecks = 3
	// fewPartitions bounds the events' partitions. With more, the next transaction tends to need AddPartitionsToTxn anyway.
	fewPartitions = 2
)

// completed reports whether the slot's last transaction has completed.
func (s *slot) completed() bool {
	if s.producer.conn.Brokers() == 1 {
		return time.Since(s.endedAt) > markerDelay
	}
	return s.complete != nil && s.complete.Load() || time.Since(s.endedAt) > longestCompletion
}

// watchCompletion asks the coordinator in the background whether the transaction has completed. Asking also helps it along:
// on a quiet cluster, the last record is not replicated until the coordinator handles some request or its followers' fetches
// time out.
func (x *transaction) watchCompletion() {
	if x.conn.Brokers() == 1 || len(x.queues) > fewPartitions {
		return
	}
	life, client, id, complete := x.life, x.client, x.id, new(atomic.Bool) // x holds the payloads.
	x.slot.complete = complete
	x.conn.Go(func() {
		for range completionChecks {
			if conn.Sleep(life, markerDelay*3/2) != nil {
				return
			}
			req := kmsg.NewPtrDescribeTransactionsRequest()
			req.TransactionalIDs = []string{id}
			// A deadline would close the connection that the id's next transaction uses. The client has its own timeouts.
			resp, err := req.RequestWith(life, client)
			if err != nil || len(resp.TransactionStates) != 1 {
				return
			}
			if state := resp.TransactionStates[0].State; !strings.HasPrefix(state, "Prepare") {
				complete.Store(strings.HasPrefix(state, "Complete"))
				return
			}
		}
	})
}
