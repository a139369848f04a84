package txn

import (
	"io"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// countRequests returns a counter of the cluster's requests with a key.
func countRequests(k *kfake.Cluster, key kmsg.Key) *atomic.Int32 {
	n := new(atomic.Int32)
	k.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
		n.Add(1)
		return nil, nil, false
	})
	return n
}

// A leader would retry in steps of 20 ms, so the producer adds the partition itself unless the last transaction is complete.
func TestCompletion_PartitionsAreAddedUntilTheCoordinatorHasAnswered(t *testing.T) {
	t.Parallel()
	for name, answers := range map[string]bool{"the coordinator answers": true, "it closes the connection": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "t"))
			seed := k.ListenAddrs()[0]
			lanes := newLanes(t, seed, 1)
			lanes.useInline = true
			p := openTx(t, seed, lanes, conn.Options{ResponseTimeout: time.Minute, Shared: &share.Set{}})
			adds, ids := countRequests(k, kmsg.AddPartitionsToTxn), countRequests(k, kmsg.InitProducerID)
			var asked, astray atomic.Int32
			var id atomic.Value
			k.ControlKey(int16(kmsg.EndTxn), func(r kmsg.Request) (kmsg.Response, error, bool) {
				id.Store(r.(*kmsg.EndTxnRequest).TransactionalID)
				return nil, nil, false
			})
			k.ControlKey(int16(kmsg.DescribeTransactions), func(r kmsg.Request) (kmsg.Response, error, bool) {
				k.KeepControl()
				if len(r.(*kmsg.DescribeTransactionsRequest).TransactionalIDs) > 0 || k.CurrentNode() != k.CoordinatorFor(id.Load().(string)) {
					astray.Add(1)
				}
				if asked.Add(1); !answers {
					return nil, io.EOF, true
				}
				return r.ResponseKind(), nil, true
			})
			send := func(value string) { // Among many outboxes, a producer has only one id.
				w := kafkatest.Begin(t.Context(), p, kafkatest.Row("t", "k", value, 0))
				w.Await(t, 1)
				require.Nil(t, w.Result(0).Failure)
			}
			send("0")
			s := p.slots[slices.IndexFunc(p.slots, (*slot).connected)]
			kafkatest.Until(t, "the coordinator has been asked", func() bool { return asked.Load() > 0 && s.complete.Load() == answers })
			s.endedAt = time.Now().Add(time.Hour) // Time alone must not decide, however slowly the test runs.
			send("1")
			require.Equal(t, answers, adds.Load() == 0)
			require.Zero(t, astray.Load(), "the requests go to the coordinator, and name nothing that needs an ACL")
			require.EqualValues(t, 1, ids.Load())
			kafkatest.RequireCommittedInOrder(t, seed, "t", 1, 2)
		})
	}
}

func TestCompletion_ASingleBrokerIsNotAsked(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	p := openTx(t, seed, newLanes(t, seed, 1), conn.Options{ResponseTimeout: time.Minute})
	adds, asked := countRequests(k, kmsg.AddPartitionsToTxn), countRequests(k, kmsg.DescribeTransactions)
	for n := range 3 {
		kafkatest.Deliver(t, p, kafkatest.Row("t", "k", strconv.Itoa(n), 0))
		time.Sleep(6 * markerDelay)
	}
	require.Zero(t, adds.Load())
	require.Zero(t, asked.Load())
}

// Progress that was meant to be inline becomes records beside a commit of the committer. Their leaders must not collide.
func TestProgress_UnexpectedRecordsAreAddedInOneRequest(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.NumBrokers(3), kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	lanes := newLanes(t, seed, 3)
	p := openTx(t, seed, lanes, conn.Options{ResponseTimeout: time.Minute})
	var added atomic.Value
	k.ControlKey(int16(kmsg.AddPartitionsToTxn), func(r kmsg.Request) (kmsg.Response, error, bool) {
		added.Store(r.(*kmsg.AddPartitionsToTxnRequest).Topics)
		return nil, nil, false
	})
	kafkatest.Deliver(t, p, kafkatest.Row("t", "a", "0", 0), kafkatest.Row("t", "b", "0", 2))
	require.Equal(t, []kmsg.AddPartitionsToTxnRequestTopic{{Topic: lanes.topic.Name, Partitions: []int32{0, 2}}}, added.Load())
	require.Len(t, kafkatest.CommittedRecords(t, seed, lanes.topic.Name)[2], 1)
}
