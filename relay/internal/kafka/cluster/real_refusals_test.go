package cluster_test

import (
	"crypto/rand"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// The in-process broker has no segments, so only Kafka shows what causes RECORD_LIST_TOO_LARGE.
func TestSink_RecordAboveTheSegmentSizeFailsAloneAndNamesTheSetting(t *testing.T) {
	t.Parallel()
	eachDelivery(t, func(t *testing.T, open openSink) {
		seed := kafkatest.RealBroker(t)
		topic := kafkatest.NewTopic(t, seed, 1, map[string]string{"segment.bytes": "1048576", "max.message.bytes": "5000000"})
		var recs []event.Record
		for i, size := range []int{600_000, 600_000, 1_200_000, 10} {
			r := kafkatest.Row(topic, string(rune('a'+i)), "", 0)
			r.Value = make([]byte, size)
			rand.Read(r.Value)
			recs = append(recs, r)
		}
		s := open(t, seed)
		results := kafkatest.Send(t, s, recs...)
		kafkatest.RequireAcked(t, []event.Result{results[0], results[1], results[3]})
		require.Equal(t, event.ClassPermanent, results[2].Failure.Class)
		require.Equal(t, "RECORD_LIST_TOO_LARGE", results[2].Failure.Code)
		require.Contains(t, results[2].Failure.Hint.String(), "segment.bytes")
	})
}

func TestGroup_ExplainsTheRefusalsOfARealCoordinator(t *testing.T) {
	t.Parallel()
	seed := kafkatest.RealBroker(t)
	o := control.Options{Outbox: kafkatest.GroupName(), Relay: "a", Table: "t", Lanes: 2, Flows: 1}
	control, cfg := o.Outbox+".postrider", clustertest.Access(t, kafkatest.Properties(seed))
	kafkatest.CreateTopic(t, seed, control, o.Lanes, map[string]string{"cleanup.policy": "compact"})

	endless := o
	endless.SessionTimeout = time.Hour
	require.ErrorContains(t, refusal(t, cfg, endless), "relay.session_timeout: 1h0m0s is outside the range the brokers allow")

	other := kafkatest.Client(t, seed, kgo.ConsumerGroup(control), kgo.ConsumeTopics(control), kgo.Balancers(kgo.RangeBalancer()))
	kafkatest.Until(t, "another consumer is a member", func() bool { _, generation := other.GroupMetadata(); return generation > 0 })
	require.ErrorContains(t, refusal(t, cfg, o), "its members use an unknown assignment protocol")
}
