package kafka

import (
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay"
)

func TestTransactions_StayWithinTheBrokersMaxTimeout(t *testing.T) {
	t.Parallel()
	k := cluster(t, kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	s := openTx(t, seed, newLanes(t, seed, 1), Options{Patience: 10 * time.Second})
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout, Count: -1,
		When: func(r kmsg.Request) bool { return r.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis > 30_000 }})
	s.base.throttle.longest.record(10 * time.Second)
	require.Equal(t, time.Minute, s.timeoutFor(0))
	wellSent(t, sendTx(t, s, row("t", "a", "0", 0)))
	require.Equal(t, 30*time.Second, s.timeoutFor(0))
}

func TestMaxRequestSize_ARecordAtTheLimitIsSentAlone(t *testing.T) {
	t.Parallel()
	const limit = 2000
	k := cluster(t, kfake.NumBrokers(1), kfake.SeedTopics(8, "t"))
	seed := k.ListenAddrs()[0]
	var shared atomic.Int32 // requests over the limit with more than one record
	k.ControlKey(kmsg.Produce.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		records := int32(0)
		for _, topic := range r.(*kmsg.ProduceRequest).Topics {
			for _, p := range topic.Partitions {
				var batch kmsg.RecordBatch
				_ = batch.ReadFrom(p.Records)
				records += batch.NumRecords
			}
		}
		if records > 1 && len(kmsg.NewRequestFormatter().AppendRequest(nil, r, 0)) > limit {
			shared.Add(1)
		}
		return nil, nil, false
	})
	sized := func(key string, size int) relay.Record {
		r := row("t", key, strings.Repeat("x", size), 0)
		r.Value = r.Value[batchOverhead+sizeOf(&r)-size:]
		require.Equal(t, size, batchOverhead+sizeOf(&r))
		return r
	}
	o := Options{Patience: 10 * time.Second}
	for _, s := range []relay.Sink{
		open(t, parsed(t, properties(seed, "max.request.size", "2000")), o),
		openTx(t, seed, newLanes(t, seed, 1), o, "max.request.size", "2000"),
	} {
		recs := []relay.Record{sized("a", 300), sized("a", limit), sized("a", 300), sized("b", limit-40), sized("c", limit)}
		for n := range 40 {
			recs = append(recs, sized(strconv.Itoa(n), 260+n))
		}
		results := sendTx(t, s, recs...)
		wellSent(t, results)
		require.Less(t, results[0].Receipt.Offset, results[1].Receipt.Offset)
		require.Less(t, results[1].Receipt.Offset, results[2].Receipt.Offset)

		results = sendTx(t, s, sized("a", limit+1), sized("a", 300), sized("b", 300))
		require.Equal(t, relay.ClassPermanent, results[0].Failure.Class)
		require.Contains(t, results[0].Failure.Text, "max.request.size")
		require.Equal(t, held("t"), results[1].Failure)
		require.Nil(t, results[2].Failure)
		require.Zero(t, shared.Load())
	}
}

func TestTransactions_UseTheConfiguredTimeout(t *testing.T) {
	t.Parallel()
	k := cluster(t, kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	s := openTx(t, seed, newLanes(t, seed, 1), Options{Patience: time.Minute}, "transaction.timeout.ms", "600000")
	require.Equal(t, 10*time.Minute, s.timeoutFor(0))

	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout, Count: -1,
		When: func(r kmsg.Request) bool { return r.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis > 14_000 }})
	all := &ownership{owner: map[int32]string{}}
	startGroup(t, seed, GroupOptions{Name: "shop", Table: "t", Lanes: 1, Flows: 1}, newKeeper(t, all, "a"), Options{}, "transaction.timeout.ms", "14000")
	until(t, time.Minute, "the lane, although the default timeout is refused", func() bool { return all.has("a") == 1 })
}
