package kafka

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/tests/delay"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// v1Flow is a flow with a single slot, so that each transaction follows the last on the same producer if it may.
type v1Flow struct {
	*Transactions
	lanes *testLanes
	proxy delay.Proxy
	topic string
}

func newV1Flow(t *testing.T, seed string) *v1Flow {
	f := &v1Flow{lanes: newLanes(t, seed, 1), topic: newTopic(t, seed, 1, nil)}
	f.lanes.reader.txnProtocol = txnV1
	f.Transactions = openTx(t, seed, f.lanes, Options{Dial: f.proxy.Dial, Patience: time.Minute}, "retry.backoff.ms", "5")
	for len(f.idle) > 1 {
		<-f.idle
	}
	return f
}

// send calls midway between the transaction's records and its offsets. It aborts by losing the lane at that point.
func (f *v1Flow) send(t *testing.T, value string, commit bool, midway func()) {
	t.Helper()
	f.lanes.set(func() {
		f.lanes.foreign[0] = false
		f.lanes.wait = func(context.Context) error {
			midway()
			f.lanes.set(func() { f.lanes.foreign[0] = !commit })
			return nil
		}
	})
	results := sendTx(t, f, row(f.topic, "k", value, 0))
	if commit {
		mark(wellSent(t, results))
	} else {
		require.Equal(t, relay.ClassFenced, results[0].Failure.Class)
	}
}

// The first copy of a request arrives after its retry was answered: in the next transaction, or while none is open.
func TestTransactionsV1_DelayedRequest(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		key     kmsg.Key
		commits bool // the request's own transaction; the next one does the opposite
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
				both(t, func(t *testing.T, seed string) {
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
					require.Equal(t, []string{"commit=true", "last"}, valuesOf(readCommitted(t, seed, f.topic)[0]))
					require.Len(t, committedRecords(t, seed, f.lanes.topic)[0], 2, "progress records")
					require.Equal(t, f.lanes.from(0)-1, stablePosition(t, f.lanes.reader).offset)
				})
			})
		}
	}
}

// The retry of a Produce is rejected, so no sequence number tells the broker that the first copy is obsolete.
func TestTransactionsV1_DelayedProduceOfRejectedRecord(t *testing.T) {
	both(t, func(t *testing.T, seed string) {
		f := newV1Flow(t, seed)
		var next atomic.Bool
		f.proxy.Before = func(key kmsg.Key, request []byte) {
			switch {
			case key != kmsg.Produce || !f.proxy.Holding():
			case next.Load():
				assert.NoError(t, f.proxy.Deliver(t.Context()))
			default:
				request[bytes.LastIndex(request, []byte("rejected"))]++ // breaks the checksum
			}
		}
		f.send(t, "first", true, func() {})
		f.proxy.Hold(kmsg.Produce)
		require.NotNil(t, sendTx(t, f, row(f.topic, "k", "rejected", 0))[0].Failure)
		next.Store(true)
		f.send(t, "accepted", true, func() {})
		require.False(t, f.proxy.Holding())
		require.Equal(t, []string{"first", "accepted"}, valuesOf(readCommitted(t, seed, f.topic)[0]))
	})
}

func TestTransactionsV1_AnsweredAbortKeepsTheID(t *testing.T) {
	t.Parallel()
	seed := cluster(t).ListenAddrs()[0]
	f := newV1Flow(t, seed)
	for _, commit := range []bool{true, true, false, true} {
		f.send(t, "v", commit, func() {})
	}
	r := committedRecords(t, seed, f.topic)[0]
	require.Len(t, r, 3)
	require.Equal(t, r[0].ProducerID, r[2].ProducerID)
	require.Equal(t, r[0].ProducerEpoch, r[1].ProducerEpoch)
	require.Greater(t, r[2].ProducerEpoch, r[1].ProducerEpoch)
}

func TestTransactionsV1_DeniedTopicFailsAlone(t *testing.T) {
	t.Parallel()
	k := cluster(t, kfake.SeedTopics(1, "denied"))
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
	results := sendTx(t, f, row("denied", "a", "0", 0), row(f.topic, "b", "0", 0))
	require.Equal(t, kerr.TopicAuthorizationFailed.Message, results[0].Failure.Code)
	wellSent(t, results[1:])
	inOrderCommitted(t, k.ListenAddrs()[0], f.topic, 1, 1)
}

func TestTransactionsV1_DeletedTopicFailsAlone(t *testing.T) {
	tier.Full(t)
	both(t, func(t *testing.T, seed string) {
		f, gone := newV1Flow(t, seed), newTopic(t, seed, 1, nil)
		insist(t, f, row(gone, "a", "0", 0), row(f.topic, "b", "0", 0))
		adm := admin(t, seed)
		_, err := adm.DeleteTopic(t.Context(), gone)
		require.NoError(t, err)
		until(t, time.Minute, "the topic is gone", func() bool {
			topics, err := adm.ListTopics(t.Context(), gone)
			return err == nil && !topics.Has(gone)
		})
		results := sendTx(t, f, row(gone, "a", "1", 0), row(f.topic, "b", "1", 0))
		require.Equal(t, kerr.UnknownTopicOrPartition.Message, results[0].Failure.Code)
		wellSent(t, results[1:])
		inOrderCommitted(t, seed, f.topic, 1, 2)
	})
}

// A delayed watermark must not replace the one that the next transaction is about to commit.
func TestGroupV1_DelayedPosition(t *testing.T) {
	both(t, func(t *testing.T, seed string) {
		g := newLanes(t, seed, 1).reader
		var next atomic.Bool
		proxy := &delay.Proxy{}
		proxy.Before = func(key kmsg.Key, _ []byte) {
			if key == kmsg.EndTxn && next.Load() {
				assert.NoError(t, proxy.Deliver(t.Context()))
			}
		}
		g.lend, g.txnProtocol = open(t, g.lend.cfg, Options{Dial: proxy.Dial}), txnV1
		g.notary = notary{id: g.topic + "/notes", turn: make(chan struct{}, 1)}
		defer g.notary.close()
		commit := func(offset int64) {
			require.NoError(t, g.settleNote(t.Context()))
			require.NoError(t, g.write(t.Context(), member{group: g.topic, generation: -1}, map[int32]committed{0: {offset: offset}}))
		}
		proxy.Hold(kmsg.TxnOffsetCommit)
		commit(1)
		require.True(t, proxy.Holding())
		next.Store(true)
		commit(2)
		require.EqualValues(t, 2, stablePosition(t, g).offset)
	})
}

// stablePosition waits until no transaction has an offset pending for lane 0.
func stablePosition(t *testing.T, g *Group) left {
	t.Helper()
	var found []left
	var err error
	until(t, time.Minute, "no offset is pending", func() bool {
		found, err = g.offsetFetch(t.Context(), []int32{0}, true)
		return !errors.Is(err, errUnstable)
	})
	require.NoError(t, err)
	return found[0]
}
