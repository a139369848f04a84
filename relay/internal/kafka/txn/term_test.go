package txn

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/binding"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/lanes"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestTerm_LostRequestsAndRepliesCommitOnce(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		for _, key := range []kmsg.Key{kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn} {
			for fault, name := range map[kafkatest.Fault]string{kafkatest.LoseRequest: "request", kafkatest.LoseResponse: "reply"} {
				t.Run(key.Name()+" "+name, func(t *testing.T) {
					t.Parallel()
					topic, wire := kafkatest.NewTopic(t, seed, 1, nil), kafkatest.NewKeyTap()
					asLeader(t, seed, conn.Options{Dial: wire.Dial, ResponseTimeout: 200 * time.Millisecond}, func(term cdc.Term) {
						initializeEveryID(t, term)
						for n := range Slots + 2 {
							if n == Slots { // The next InitProducerID is the recovery.
								wire.Set(int16(key), fault, 1000)
								wire.On(int16(kmsg.InitProducerID), func() { wire.Set(0, kafkatest.Pass, 0) })
							}
							kafkatest.CommitThroughOutages(t, term, topic, n)
						}
						kafkatest.RequireCheckpoint(t, term, fmt.Sprint(Slots+1))
					})
					kafkatest.RequireCommittedInOrder(t, seed, topic, 1, Slots+2)
				})
			}
		}
	})
}

func initializeEveryID(t *testing.T, leader cdc.Term) {
	tx := leader.(*term)
	for range Slots {
		s := <-tx.free
		_, _, err := s.open(t.Context(), tx.transactionTimeout(0), false)
		tx.free <- s
		require.NoError(t, err)
	}
}

// asLeader runs f in the first term of a real group.
func asLeader(t *testing.T, seed string, o conn.Options, f func(cdc.Term)) {
	topic := control.New(connect(t, seed, conn.Options{}),
		control.Options{Outbox: kafkatest.GroupName(), Relay: "a", Table: "t", Lanes: 2, Flows: 1, SessionTimeout: 30 * time.Second})
	g := lanes.New(topic, binding.New(topic, lineage.NewSite(topic.Table, lineage.Options{Outbox: topic.Outbox})), lanes.Options{DrainTimeout: time.Second, Standbys: lanes.Standbys{MinActive: int(topic.Lanes)}})
	t.Cleanup(g.Close)
	kafkatest.Join(t, g.Run, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a"))
	tenure, err := g.Ownership.AwaitTenure(kafkatest.Context(t), progress.FirstLane, func() {})
	require.NoError(t, err)
	f(openFlow(t, seed, topic, g.Ownership, o, kafkatest.ShortTimeouts...).Term(tenure))
}
