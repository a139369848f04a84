package cluster_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// logLines collects what is logged at the level info and above.
type logLines struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logLines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logLines) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

func (l *logLines) with(word string) []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.DeleteFunc(strings.Split(l.text.String(), "\n"), func(line string) bool { return !strings.Contains(line, word) })
}

// strictCluster has the topic t with 8 partitions, which accepts records of any size.
func strictCluster(t *testing.T, limit int) (seed string, closes *atomic.Int32) {
	closes = new(atomic.Int32)
	seed = kafkatest.Cluster(t, kafkatest.RequestLimit(t, limit, closes)).ListenAddrs()[0]
	kafkatest.CreateTopic(t, seed, "t", 8, map[string]string{"max.message.bytes": "50000000"})
	return seed, closes
}

type healthySink interface {
	event.Writer
	Health() conn.Health
}

// eachSink is eachDelivery with options and properties.
func eachSink(t *testing.T, f func(t *testing.T, open func(seed string, o conn.Options, more ...string) healthySink)) {
	t.Run("at-least-once", func(t *testing.T) {
		t.Parallel()
		f(t, func(seed string, o conn.Options, more ...string) healthySink {
			return open(t, clustertest.Access(t, kafkatest.Properties(seed, more...)), o)
		})
	})
	t.Run("exactly-once", func(t *testing.T) {
		t.Parallel()
		f(t, func(seed string, o conn.Options, more ...string) healthySink {
			return openTx(t, seed, newLanes(t, seed, 1), o, more...)
		})
	})
}

// sendAll resends what is unavailable, as the engine does, until all records are acknowledged.
func sendAll(t *testing.T, s event.Writer, recs []event.Record) {
	t.Helper()
	kafkatest.Until(t, "all records are acknowledged", func() bool {
		results := kafkatest.Send(t, s, recs...)
		kafkatest.Mark(results)
		var again []event.Record
		for i, r := range results {
			if r.Failure != nil {
				require.Equal(t, event.ClassUnavailable, r.Failure.Class, "%v", r.Failure)
				again = append(again, recs[i])
			}
		}
		recs = again
		return len(recs) == 0
	})
}

// padded returns rows of 50 keys, each with the values from to to-1.
func padded(from, to, size int) (recs []event.Record) {
	for value := from; value < to; value++ {
		for key := range 50 {
			r := kafkatest.Row("t", fmt.Sprint("k", key), strconv.Itoa(value), 0)
			r.Headers = []event.Header{{Name: "padding", Value: make([]byte, size)}}
			recs = append(recs, r)
		}
	}
	return recs
}

func TestRequestsShrinkWhenTheBrokerClosesTheConnection(t *testing.T) {
	t.Parallel()
	// A request that is far too large fails while it is written, and a smaller one while its response is awaited.
	for name, size := range map[string]int{"slightly too large": 2_000, "far too large": 14_000} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachSink(t, func(t *testing.T, open func(string, conn.Options, ...string) healthySink) {
				seed, closes := strictCluster(t, 1_046_528)
				var log logLines
				s := open(seed, conn.Options{Logger: log.logger()})
				sendAll(t, s, padded(0, 1, 1)) // The client now knows the partitions, and sends their batches together.
				sent := 1
				// A client that begins to send before it has buffered the whole write may stay below the limit.
				// Few large records are buffered sooner than many small ones, which matters on a busy machine.
				kafkatest.Until(t, "a request is too large", func() bool {
					sendAll(t, s, padded(sent, sent+3, 4*size))
					sent += 3
					return closes.Load() > 0
				})
				before := closes.Load()

				// Each of these is above the lowered limit and below the broker's, which two of them exceed.
				large := padded(sent, sent+1, 1)
				for i := range 6 {
					large[i].Headers[0].Value = make([]byte, 1_010_000)
				}
				sendAll(t, s, large)
				sendAll(t, s, padded(sent+1, sent+13, size))
				require.Equal(t, before, closes.Load())
				kafkatest.RequireCommittedInOrder(t, seed, "t", 50, sent+13)
				require.Len(t, log.with("max.request.size"), 1)
				require.NoError(t, s.Health().Trouble)
			})
		})
	}
}

func TestRequestsShrinkInLogOnlyMode(t *testing.T) {
	t.Parallel()
	seed, _ := strictCluster(t, 1_046_528)
	g := newLanes(t, seed, 1)
	require.NoError(t, g.Lead(t.Context(), openTx(t, seed, g, conn.Options{}).Transactions, func() {}, func(ctx context.Context, term cdc.Term) error {
		for _, recs := range [][]event.Record{padded(0, 1, 1), padded(1, 41, 2000)} {
			kafkatest.Until(t, "the records are committed", func() bool {
				results, err := term.Commit(ctx, recs, make([]byte, 100_000))
				require.NoError(t, err)
				return !slices.ContainsFunc(results, func(r event.Result) bool { return r.Failure != nil })
			})
		}
		return nil
	}))
	kafkatest.RequireCommittedInOrder(t, seed, "t", 50, 41)
}

// Brokers answer so if a batch exceeds the topic's segment.bytes.
func TestBatchesShrinkAfterRecordListTooLarge(t *testing.T) {
	t.Parallel()
	eachDelivery(t, func(t *testing.T, open openSink) {
		k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
		k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "t", Err: kerr.RecordListTooLarge, Count: -1, When: func(r kmsg.Request) bool {
			sent := r.(*kmsg.ProduceRequest).Topics
			return len(sent) > 0 && len(sent[0].Partitions[0].Records) > 30_000
		}})
		kafkatest.RequireAcked(t, kafkatest.Send(t, open(t, k.ListenAddrs()[0]), padded(0, 2, 1000)...))
		kafkatest.RequireCommittedInOrder(t, k.ListenAddrs()[0], "t", 50, 2)
	})
}

func TestARecordThatClosesTheConnectionWaitsAndNamesTheSetting(t *testing.T) {
	t.Parallel()
	eachSink(t, func(t *testing.T, open func(string, conn.Options, ...string) healthySink) {
		seed, _ := strictCluster(t, 200_000)
		s := open(seed, conn.Options{ResponseTimeout: time.Second}, "retry.backoff.ms", "10", "retry.backoff.max.ms", "50")
		large, small := kafkatest.Row("t", "a", strings.Repeat("x", 250_000), 0), kafkatest.Row("t", "b", "v", 0)
		large.Partition, small.Partition = new(int32(0)), new(int32(1))
		kafkatest.Until(t, "the cause is known", func() bool {
			w := kafkatest.Begin(t.Context(), s, large)
			if w.Reported() > 0 {
				require.Equal(t, event.ClassUnavailable, w.Result(0).Failure.Class)
			}
			return s.Health().Trouble != nil
		})
		require.ErrorContains(t, s.Health().Trouble, "kafka.max.request.size")
		sendAll(t, s, []event.Record{small})
	})
}
