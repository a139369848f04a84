package deadletters

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/internal/kafka/copytopic"
	"github.com/postrider/postrider/relay/internal/tests/testtopic"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// publish creates the group's event topic, with one event of key ORD-1.
func (x *rig) publish(t *testing.T, at time.Time) Original {
	testtopic.Create(t, kadm.NewClient(x.c), x.group+".orders", 1, map[string]*string{"retention.ms": new("-1")})
	r := &kgo.Record{Topic: x.group + ".orders", Key: []byte("ORD-1"), Timestamp: at, Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte("a")}}}
	require.NoError(t, x.c.ProduceSync(t.Context(), r).FirstErr())
	return Original{EventID: "a", Topic: r.Topic}
}

func TestRecover_ReplaysAnOriginalWithItsOriginUntilItIsDeleted(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 1)
		o := x.publish(t, time.Date(2025, 1, 2, 3, 4, 5, 0, time.UTC))
		lost := []Original{o, {"b", o.Topic, 7, 0}, {"c", x.group + ".deleted", 0, 0}}
		copies, err := x.Recover(t.Context(), x.group, "ORD-1", lost, nil)
		require.NoError(t, err)
		require.Len(t, copies, 1)
		act := Act{Do: Replayed, Filter: Filter{Group: x.group, Key: "ORD-1"}, Parked: Parked{[]string{"a"}, copies}}
		x.act(t, act)
		h := headers(committed(t, x, x.group+replaySuffix)[0])
		require.Equal(t, []string{x.group, o.Topic, "0", "0", "2025-01-02T03:04:05.000Z", ""}, []string{h[consumer.HeaderGroup], h[consumer.HeaderTopic],
			h[consumer.HeaderPartition], h[consumer.HeaderOffset], h[copytopic.HeaderTime], h[copytopic.HeaderUnapplied]})
		require.Empty(t, committed(t, x, x.name))

		var offsets kadm.Offsets
		offsets.AddOffset(o.Topic, 0, 1, -1)
		_, err = kadm.NewClient(x.c).DeleteRecords(t.Context(), offsets)
		require.NoError(t, err)
		_, err = x.Run(t.Context(), act)
		require.ErrorContains(t, err, "was deleted from Kafka meanwhile")
	})
}

func TestRecover_DoesNotTakeAForbiddenTopicForAnEmptyOne(t *testing.T) {
	t.Parallel()
	c, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(c.Close)
	x := newRig(t, seeds(c.ListenAddrs()[0]), 1)
	o := x.publish(t, time.Now())
	c.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: o.Topic, Err: kerr.TopicAuthorizationFailed, Count: -1})
	_, err = x.Recover(t.Context(), x.group, "ORD-1", []Original{o}, nil)
	require.Equal(t, diagnosis.Permission, diagnosis.As(err).Kind)
	require.ErrorContains(t, err, o.Topic)
}
