package cluster_test

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"weak"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Beyond the limit, new records fail instead of waiting.
func TestSink_BufferMemoryBoundsUnacknowledgedRecords(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "stalled", "open"))
	seed := k.ListenAddrs()[0]
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed, "buffer.memory", "1048576")), conn.Options{})
	require.Nil(t, kafkatest.Send(t, s, kafkatest.Record("open", "k", "v"))[0].Failure)
	resume := kafkatest.Stall(k, "stalled")
	big := make([]event.Record, 20)
	for i := range big {
		big[i] = kafkatest.Record("stalled", "k", strings.Repeat("x", 100_000))
	}
	late := beginStalled(t, s, big...)
	require.Zero(t, late.Reported(), "one write is taken whole, whatever its size")
	require.Greater(t, s.Health().Bytes, int64(1<<20))
	f := kafkatest.SendNow(t, s, kafkatest.Record("open", "k", "v"))[0].Failure
	require.Equal(t, event.ClassUnavailable, f.Class)
	require.Equal(t, conn.CodeBufferFull, f.Code)
	require.Contains(t, f.Text, "the limit is 1048576 (buffer.memory)")
	resume()
	late.Await(t, len(big))
	kafkatest.Until(t, "nothing is kept of what was answered", func() bool { return s.Health().Bytes == 0 })
	require.Nil(t, kafkatest.Send(t, s, kafkatest.Record("open", "k", "v"))[0].Failure)
}

func TestSink_OneRequestForAWrite(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(6, "a", "b", "c"))
	seed := k.ListenAddrs()[0]
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
	var recs []event.Record
	for i := range 600 {
		recs = append(recs, kafkatest.Record(string(rune('a'+i%3)), fmt.Sprint(i), "v"))
	}
	for _, r := range kafkatest.Send(t, s, recs...) { // The client learns the leaders first.
		require.Nil(t, r.Failure)
	}
	var all atomic.Int64
	watch(k, func(kmsg.ProduceRequestTopic) { all.Add(1) })
	began := time.Now()
	for range 10 {
		for _, r := range kafkatest.Send(t, s, recs...) {
			require.Nil(t, r.Failure)
		}
	}
	// That is ten requests of three topics. On a slow machine, the client's linger can add a request every 20 ms.
	lingers := int64(time.Since(began) / (20 * time.Millisecond))
	require.LessOrEqual(t, all.Load(), max(60, 30+3*lingers))
}

// Nothing is reported after Close, and whatever was acknowledged is in the topic.
func TestSink_CloseWhileOthersWrite(t *testing.T) {
	t.Parallel()
	for round := range 10 {
		k := kafkatest.Cluster(t, kfake.SeedTopics(3, "t"))
		s, err := clustertest.Access(t, kafkatest.Properties(k.ListenAddrs()[0])).Flow(conn.Options{ResponseTimeout: 50 * time.Millisecond}, nil, 0)
		require.NoError(t, err)
		var closed atomic.Bool
		var acked atomic.Int64
		var writers sync.WaitGroup
		for g := range 4 {
			writers.Go(func() {
				for n := range 50 {
					s.Write(t.Context(), []event.Record{kafkatest.Record("t", fmt.Sprint(g), fmt.Sprint(n))}, func(_ int, r event.Result) {
						if closed.Load() {
							t.Error("reported after Close had returned")
						}
						if r.Failure == nil {
							acked.Add(1)
						}
					})
				}
			})
		}
		time.Sleep(time.Duration(round) * time.Millisecond) // This only varies the moment of Close.
		ctx, cancel := context.WithTimeout(t.Context(), time.Duration(round%3)*20*time.Millisecond)
		_ = s.Close(ctx)
		closed.Store(true)
		cancel()
		writers.Wait()
		written := 0
		for _, held := range kafkatest.ReadAll(t, k.ListenAddrs()[0], "t") {
			written += len(held)
		}
		require.GreaterOrEqual(t, int64(written), acked.Load())
	}
}

func TestSink_CompressesWithEachCodec(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	seed := k.ListenAddrs()[0]
	var largest atomic.Int64
	watch(k, func(rt kmsg.ProduceRequestTopic) { largest.Store(int64(len(rt.Partitions[0].Records))) })
	for _, codec := range []string{"none", "gzip", "snappy", "lz4", "zstd"} {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		props := kafkatest.Properties(seed, "compression.type", codec)
		if codec != "none" && codec != "snappy" {
			props["compression."+codec+".level"] = "3"
		}
		s := open(t, clustertest.Access(t, props), conn.Options{})
		value := strings.Repeat("abc", 10_000)
		for i, r := range kafkatest.Send(t, s, kafkatest.Record(topic, "k", value), kafkatest.Record(topic, "k", "")) {
			require.Nil(t, r.Failure, i)
		}
		held := kafkatest.ReadAll(t, seed, topic)[0]
		require.Equal(t, value, string(held[0].Value), codec)
		require.Len(t, held, 2)
		require.Equal(t, codec != "none", largest.Load() < 10_000, codec)
	}
}

func TestSink_KeylessRecordsAvoidBusyPartitions(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(3, "t"))
	s := open(t, clustertest.Access(t, kafkatest.Properties(k.ListenAddrs()[0])), conn.Options{ResponseTimeout: time.Second})
	lookUp(t, s, "t")
	fault := k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "t", Partitions: []int32{1}, Err: kerr.NotEnoughReplicas, Count: -1})
	late := kafkatest.Begin(t.Context(), s, event.Record{Topic: "t", Value: []byte("v"), Partition: new(int32(1))})
	require.Zero(t, late.Reported())
	for range 30 {
		r := kafkatest.Send(t, s, event.Record{Topic: "t", Value: []byte("v")})[0]
		require.Nil(t, r.Failure)
		require.NotEqualValues(t, 1, r.Receipt.Partition)
	}
	fault.Remove()
	late.Await(t, 1)
	require.Nil(t, late.Result(0).Failure)
}

// They must not stay in memory while another partition of their write is stalled.
func TestSink_ReleasesAcknowledgedPayloads(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "stalled", "open"))
	s := open(t, clustertest.Access(t, kafkatest.Properties(k.ListenAddrs()[0])), conn.Options{})
	resume := kafkatest.Stall(k, "stalled")
	value := make([]byte, 500_000)
	held := weak.Make(&value[0])
	recs := []event.Record{{Topic: "open", Key: []byte("k"), Value: value}, kafkatest.Record("stalled", "k", "v")}
	value = nil
	p := beginStalled(t, s, recs...)
	p.Await(t, 1)
	require.Nil(t, p.Result(0).Failure)
	clear(recs)
	require.Eventually(t, func() bool {
		runtime.GC()
		return held.Value() == nil
	}, kafkatest.HangLimit, 10*time.Millisecond)
	resume()
	p.Await(t, 2)
}

// beginStalled stops waiting once the records are in flight, because Write allows a large one a long time.
func beginStalled(t *testing.T, s *cluster.Flow, recs ...event.Record) *kafkatest.Write {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	kafkatest.Until(t, "earlier writes have ended", func() bool { return s.Health().Unanswered == 0 })
	written := make(chan *kafkatest.Write, 1)
	go func() { written <- kafkatest.Begin(ctx, s, recs...) }()
	kafkatest.Until(t, "the records are in flight", func() bool { return s.Health().Unanswered > 0 })
	cancel()
	return <-written
}
