package cluster_test

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// The size that is compared with a topic's limit must be exact.
func TestSink_RecordSizeIsTheBatchOnTheWire(t *testing.T) {
	t.Parallel()
	c := kafkatest.Cluster(t)
	seed := c.ListenAddrs()[0]
	topic := kafkatest.NewTopic(t, seed, 1, map[string]string{"max.message.bytes": "10000000"})
	sizes := make(chan int, 1)
	watch(c, func(rt kmsg.ProduceRequestTopic) { sizes <- len(rt.Partitions[0].Records) })
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
	lengths := rapid.OneOf(rapid.IntRange(0, 300), rapid.SampledFrom([]int{8_150, 8_190, 8_200, 1_048_500, 1_048_576, 2_097_200}))
	rapid.Check(t, func(t *rapid.T) {
		r := event.Record{Topic: topic, Key: blob(t, "key", lengths), Value: blob(t, "value", lengths)}
		for range rapid.IntRange(0, 70).Draw(t, "headers") {
			r.Headers = append(r.Headers, event.Header{Name: rapid.StringN(0, 80, -1).Draw(t, "name"), Value: blob(t, "header", rapid.IntRange(0, 200))})
		}
		w := kafkatest.Begin(context.Background(), s, r)
		require.Equal(t, recordsize.BatchOverhead+recordsize.Of(&r), <-sizes)
		w.Await(t, 1)
		require.Nil(t, w.Result(0).Failure)
	})
}

func blob(t *rapid.T, label string, lengths *rapid.Generator[int]) []byte {
	if rapid.Bool().Draw(t, label+" is null") {
		return nil
	}
	return []byte(strings.Repeat("x", lengths.Draw(t, label+" length")))
}

func TestSink_BatchesStayWithinTheTopicsLimit(t *testing.T) {
	t.Parallel()
	c := kafkatest.Cluster(t)
	seed := c.ListenAddrs()[0]
	topic := kafkatest.NewTopic(t, seed, 1, map[string]string{"max.message.bytes": "5000"})
	var largest atomic.Int64
	watch(c, func(rt kmsg.ProduceRequestTopic) {
		largest.Store(max(largest.Load(), int64(len(rt.Partitions[0].Records))))
	})
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
	recs := make([]event.Record, 3000)
	for i := range recs {
		recs[i] = kafkatest.Record(topic, "k", strings.Repeat("v", i%200))
	}
	for _, r := range kafkatest.Send(t, s, recs...) {
		require.Nil(t, r.Failure)
	}
	require.LessOrEqual(t, largest.Load(), int64(5000))
	require.Greater(t, largest.Load(), int64(4500), "batches are filled")
	require.Len(t, kafkatest.ReadAll(t, seed, topic)[0], 3000)
}

func TestMaxRequestSize_ARecordAtTheLimitIsSentAlone(t *testing.T) {
	t.Parallel()
	const limit = 2000
	k := kafkatest.Cluster(t, kfake.NumBrokers(1), kfake.SeedTopics(8, "t"))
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
	sized := func(key string, size int) event.Record {
		r := kafkatest.Row("t", key, strings.Repeat("x", size), 0)
		r.Value = r.Value[recordsize.BatchOverhead+recordsize.Of(&r)-size:]
		require.Equal(t, size, recordsize.BatchOverhead+recordsize.Of(&r))
		return r
	}
	o := conn.Options{ResponseTimeout: 10 * time.Second}
	for _, s := range []event.Writer{
		open(t, clustertest.Access(t, kafkatest.Properties(seed, "max.request.size", "2000")), o),
		openTx(t, seed, newLanes(t, seed, 1), o, "max.request.size", "2000"),
	} {
		recs := []event.Record{sized("a", 300), sized("a", limit), sized("a", 300), sized("b", limit-40), sized("c", limit)}
		for n := range 40 {
			recs = append(recs, sized(strconv.Itoa(n), 260+n))
		}
		results := kafkatest.SendNow(t, s, recs...)
		kafkatest.RequireAcked(t, results)
		require.Less(t, results[0].Receipt.Offset, results[1].Receipt.Offset)
		require.Less(t, results[1].Receipt.Offset, results[2].Receipt.Offset)

		results = kafkatest.SendNow(t, s, sized("a", limit+1), sized("a", 300), sized("b", 300))
		require.Equal(t, event.ClassPermanent, results[0].Failure.Class)
		require.Contains(t, results[0].Failure.Text, "max.request.size")
		require.Equal(t, conn.Held("t"), results[1].Failure)
		require.Nil(t, results[2].Failure)
		require.Zero(t, shared.Load())
	}
}

func TestSink_LeavesAnUnknownLimitToTheBroker(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	seed := k.ListenAddrs()[0]
	topic := kafkatest.NewTopic(t, seed, 1, map[string]string{"max.message.bytes": "3000000"})
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Err: kerr.BrokerNotAvailable, Count: -1})
	big := strings.Repeat("x", 2_000_000)
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
	require.Nil(t, kafkatest.Send(t, s, kafkatest.Record(topic, "k", big))[0].Failure)
	tx := openTx(t, seed, newLanes(t, seed, 1), conn.Options{})
	results := kafkatest.SendNow(t, tx, kafkatest.Row(topic, "k", big, 0), kafkatest.Row(topic, "k", "small", 0))
	kafkatest.Mark(kafkatest.RequireAcked(t, results))
}

func TestMaxRequestSize_LeavesRoomForALongLogin(t *testing.T) {
	t.Parallel()
	token := strings.Repeat("x", 8000)
	k := kafkatest.Cluster(t, kfake.EnableSASL(), kfake.SeedTopics(1, "t"), kfake.Superuser("PLAIN", "a", token))
	s := open(t, clustertest.Access(t, kafkatest.Properties(k.ListenAddrs()[0], "max.request.size", "2000", "security.protocol", "SASL_PLAINTEXT",
		"sasl.mechanism", "PLAIN", "sasl.username", "a", "sasl.password", token)), conn.Options{})
	require.NoError(t, s.Conn.Ping(t.Context()))
	results := kafkatest.Send(t, s, kafkatest.Record("t", "a", "v"), kafkatest.Record("t", "b", token))
	require.Nil(t, results[0].Failure)
	require.Contains(t, results[1].Failure.Text, "max.request.size")
}
