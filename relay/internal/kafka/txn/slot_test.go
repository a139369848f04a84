package txn

import (
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestSlot_StaysWithinTheBrokersMaxTimeout(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	s := openTx(t, seed, newLanes(t, seed, 1), conn.Options{ResponseTimeout: 10 * time.Second})
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout, Count: -1,
		When: func(r kmsg.Request) bool { return r.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis > 30_000 }})
	reportThrottle(s.conn, 10*time.Second)
	require.Equal(t, time.Minute, s.transactionTimeout(0))
	kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row("t", "a", "0", 0)))
	require.Equal(t, 30*time.Second, s.transactionTimeout(0))
}

func TestSlot_KeepsItsProtocolWhenTheClusterIsUpgraded(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	setLevel := func(level int16, upgradeType int8) {
		req := kmsg.NewPtrUpdateFeaturesRequest()
		req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{{Feature: "transaction.version", MaxVersionLevel: level, UpgradeType: upgradeType}}
		resp, err := req.RequestWith(t.Context(), kafkatest.Client(t, seed))
		require.NoError(t, err)
		require.Zero(t, resp.ErrorCode)
	}
	const upgrade, downgrade = 1, 2
	setLevel(1, downgrade)
	topic := kafkatest.NewTopic(t, seed, 1, nil)
	s := openTx(t, seed, newLanes(t, seed, 1), conn.Options{ResponseTimeout: time.Minute})
	for n := range 2 * Slots {
		if n == 1 {
			setLevel(2, upgrade)
		}
		kafkatest.Deliver(t, s, kafkatest.Row(topic, "k", fmt.Sprint(n), 0))
	}
	kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 2*Slots)
	for _, r := range kafkatest.CommittedRecords(t, seed, topic)[0] {
		require.Zero(t, r.ProducerEpoch, "v2 would advance the epoch")
	}
	require.Equal(t, control.V2, newLanes(t, seed, 1).topic.Protocol(), "after a restart")
}

func TestSlot_UsesTheConfiguredTimeout(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	s := openTx(t, seed, newLanes(t, seed, 1), conn.Options{}, "transaction.timeout.ms", "600000")
	require.Equal(t, 10*time.Minute, s.transactionTimeout(0))
}

// reportThrottle tells a Conn of a quota's pause that is already over.
func reportThrottle(c *conn.Conn, pause time.Duration) {
	for _, hook := range reflect.ValueOf(c.Client().OptValue(kgo.WithHooks)).Seq2() {
		if throttle, ok := hook.Interface().(kgo.HookBrokerThrottle); ok {
			throttle.OnBrokerThrottle(kgo.BrokerMetadata{}, pause, false)
		}
	}
}
