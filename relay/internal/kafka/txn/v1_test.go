package txn

import (
	"bytes"
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/delay"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// v1Flow is a flow with a single slot, so that each transaction follows the last on the same producer if it may.
type v1Flow struct {
	*Producer
	lanes *fakeLanes
	proxy delay.Proxy
	topic string
}

func newV1Flow(t *testing.T, seed string) *v1Flow {
	f := &v1Flow{lanes: newLanesWith(t, seed, control.Options{Lanes: 1, TransactionsV1: true}), topic: kafkatest.NewTopic(t, seed, 1, nil)}
	f.Producer = openTx(t, seed, f.lanes, conn.Options{Dial: f.proxy.Dial, ResponseTimeout: time.Minute}, "retry.backoff.ms", "5")
	for len(f.free) > 1 {
		<-f.free
	}
	return f
}

// send calls midway between the transaction's records and its offsets. It aborts by losing the lane at that point.
func (f *v1Flow) send(t *testing.T, value string, commit bool, midway func()) {
	t.Helper()
	f.lanes.set(func() {
		f.lanes.foreign[0] = false
		f.lanes.beforeOffsets = func(context.Context) error {
			midway()
			f.lanes.set(func() { f.lanes.foreign[0] = !commit })
			return nil
		}
	})
	results := kafkatest.SendNow(t, f, kafkatest.Row(f.topic, "k", value, 0))
	if commit {
		kafkatest.Mark(kafkatest.RequireAcked(t, results))
	} else {
		require.Equal(t, event.ClassFenced, results[0].Failure.Class)
	}
}

// The first copy of a request arrives after its retry was answered: in the next transaction, or while none is open.
func TestV1_DelayedRequestCannotAffectTheNextTransaction(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		key     kmsg.Key
		commits bool // The request's transaction commits. The next one does the opposite.
	}{
		{"abort", kmsg.EndTxn, false},
		{"commit", kmsg.EndTxn, true},
		{"aborted produce", kmsg.Produce, false},
		{"committed produce", kmsg.Produce, true},
		{"add partitions", kmsg.AddPartitionsToTxn, true},
		{"add offsets", kmsg.AddOffsetsToTxn, true},
		{"commit offsets", kmsg.TxnOffsetCommit, true},
	} {
		for _, idle := range []bool{false, true} {
			t.Run(fmt.Sprint(c.name, "/idle=", idle), func(t *testing.T) {
				if idle || c.key != kmsg.EndTxn {
					tier.Full(t)
				}
				t.Parallel()
				kafkatest.EachBroker(t, func(t *testing.T, seed string) {
					f := newV1Flow(t, seed)
					deliver := func() { assert.NoError(t, f.proxy.Deliver(t.Context())) }
					f.proxy.Hold(c.key)
					f.send(t, fmt.Sprint("commit=", c.commits), c.commits, func() {})
					require.True(t, f.proxy.Holding())
					if idle {
						deliver()
					}
					f.send(t, fmt.Sprint("commit=", !c.commits), !c.commits, deliver)
					f.send(t, "last", true, func() {})
					require.Equal(t, []string{"commit=true", "last"}, kafkatest.Values(kafkatest.ReadCommitted(t, seed, f.topic)[0]))
					require.Len(t, kafkatest.CommittedRecords(t, seed, f.lanes.topic.Name)[0], 2, "progress records")
					require.Equal(t, f.lanes.Offset(0).Offset-1, groupOffsets(t, f.lanes)[0].Offset)
				})
			})
		}
	}
}

// The retry is rejected, so no sequence number tells the broker that the first copy is obsolete.
func TestV1_DelayedProduceOfARejectedRecordIsNotCommitted(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		f := newV1Flow(t, seed)
		var next atomic.Bool
		f.proxy.Before = func(key kmsg.Key, request []byte) {
			switch {
			case key != kmsg.Produce || !f.proxy.Holding():
			case next.Load():
				assert.NoError(t, f.proxy.Deliver(t.Context()))
			default:
				request[bytes.LastIndex(request, []byte("rejected"))]++ // This breaks the checksum.
			}
		}
		f.send(t, "first", true, func() {})
		f.proxy.Hold(kmsg.Produce)
		require.NotNil(t, kafkatest.SendNow(t, f, kafkatest.Row(f.topic, "k", "rejected", 0))[0].Failure)
		next.Store(true)
		f.send(t, "accepted", true, func() {})
		require.False(t, f.proxy.Holding())
		require.Equal(t, []string{"first", "accepted"}, kafkatest.Values(kafkatest.ReadCommitted(t, seed, f.topic)[0]))
	})
}

func TestV1_AnsweredAbortKeepsTheID(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	f := newV1Flow(t, seed)
	for _, commit := range []bool{true, true, false, true} {
		f.send(t, "v", commit, func() {})
	}
	r := kafkatest.CommittedRecords(t, seed, f.topic)[0]
	require.Len(t, r, 3)
	require.Equal(t, r[0].ProducerID, r[2].ProducerID)
	require.Equal(t, r[0].ProducerEpoch, r[1].ProducerEpoch)
	require.Greater(t, r[2].ProducerEpoch, r[1].ProducerEpoch)
}

func TestV1_DeniedTopicFailsAlone(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "denied"))
	f := newV1Flow(t, k.ListenAddrs()[0])
	// kfake's own ACLs blame every topic in the request, which Kafka does not.
	k.ControlKey(int16(kmsg.AddPartitionsToTxn), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		resp, denied := req.ResponseKind().(*kmsg.AddPartitionsToTxnResponse), false
		for _, topic := range req.(*kmsg.AddPartitionsToTxnRequest).Topics {
			code := kerr.OperationNotAttempted.Code
			if topic.Topic == "denied" {
				code, denied = kerr.TopicAuthorizationFailed.Code, true
			}
			resp.Topics = append(resp.Topics, kmsg.AddPartitionsToTxnResponseTopic{Topic: topic.Topic,
				Partitions: []kmsg.AddPartitionsToTxnResponseTopicPartition{{ErrorCode: code}}})
		}
		return resp, nil, denied
	})
	results := kafkatest.SendNow(t, f, kafkatest.Row("denied", "a", "0", 0), kafkatest.Row(f.topic, "b", "0", 0))
	require.Equal(t, kerr.TopicAuthorizationFailed.Message, results[0].Failure.Code)
	kafkatest.RequireAcked(t, results[1:])
	kafkatest.RequireCommittedInOrder(t, k.ListenAddrs()[0], f.topic, 1, 1)
}

func TestV1_DeletedTopicFailsAlone(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		f, gone := newV1Flow(t, seed), kafkatest.NewTopic(t, seed, 1, nil)
		kafkatest.Deliver(t, f, kafkatest.Row(gone, "a", "0", 0), kafkatest.Row(f.topic, "b", "0", 0))
		adm := kafkatest.Admin(t, seed)
		_, err := adm.DeleteTopic(t.Context(), gone)
		require.NoError(t, err)
		kafkatest.Until(t, "the topic is gone", func() bool {
			topics, err := adm.ListTopics(t.Context(), gone)
			return err == nil && !topics.Has(gone)
		})
		results := kafkatest.SendNow(t, f, kafkatest.Row(gone, "a", "1", 0), kafkatest.Row(f.topic, "b", "1", 0))
		require.Equal(t, kerr.UnknownTopicOrPartition.Message, results[0].Failure.Code)
		kafkatest.RequireAcked(t, results[1:])
		kafkatest.RequireCommittedInOrder(t, seed, f.topic, 1, 2)
	})
}
