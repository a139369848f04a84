package txn

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

func TestSink_ConformanceWithTransactions(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		h := kafkatest.Harness(seed)
		h.Open = func(t *testing.T, wait time.Duration) event.Writer {
			return kafkatest.Marking{Writer: openTx(t, seed, newLanes(t, seed, 3), conn.Options{ResponseTimeout: wait})}
		}
		h.Read = func(t *testing.T, topic string) [][]relaytest.SinkRecord {
			return kafkatest.ReadCommitted(t, seed, topic)
		}
		relaytest.RunSink(t, h)
	})
}

func TestWrite_CommitsRecordsProgressAndOffsetsTogether(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		a, b := kafkatest.NewTopic(t, seed, 3, nil), kafkatest.NewTopic(t, seed, 1, nil)
		g := newLanes(t, seed, 4)
		s := openTx(t, seed, g, conn.Options{})
		var want []event.Record
		var got []event.Result
		for n := range 5 {
			var recs []event.Record
			for i := range 40 {
				topic := a
				if i%4 == 0 {
					topic = b
				}
				recs = append(recs, kafkatest.Row(topic, fmt.Sprint("k", i), fmt.Sprintf("%d-%d", n, i), int32(i%3)))
			}
			results := kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, recs...))
			kafkatest.Mark(results)
			want, got = append(want, recs...), append(got, results...)
		}
		there := map[event.Receipt]string{}
		for _, topic := range []string{a, b} {
			for p, held := range kafkatest.ReadCommitted(t, seed, topic) {
				for _, r := range held {
					there[event.Receipt{Topic: topic, Partition: int32(p), Offset: r.Offset}] = string(r.Value)
				}
			}
		}
		require.Len(t, there, len(want))
		stored := map[event.RowID]event.SentRow{}
		for _, records := range kafkatest.CommittedRecords(t, seed, g.topic.Name) {
			for _, r := range records {
				rows, err := progress.Decode(r.Value)
				require.NoError(t, err)
				require.Contains(t, string(progress.Header(r, progress.TransactionHeader)), g.topic.TransactionalID("0/"))
				require.Regexp(t, fmt.Sprintf("^0/[0-%d]$", Slots-1), string(r.Key), "the key is flow and slot")
				for _, row := range rows {
					stored[row.Row] = row
				}
			}
		}
		for i := range want {
			require.Equal(t, string(want[i].Value), there[got[i].Receipt])
			require.Equal(t, event.SentRow{Row: want[i].Row, Event: want[i].Event, Receipt: got[i].Receipt}, stored[want[i].Row])
		}
		offsets := groupOffsets(t, g)
		require.Len(t, offsets, 3)
		for lane, o := range offsets {
			require.Equal(t, progress.ParseMetadata(g.Offset(lane).Metadata), o.Metadata)
		}
	})
}

func TestWrite_AbortedRecordsAreVisibleOnlyToUncommittedReaders(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		g := newLanes(t, seed, 2)
		s := openTx(t, seed, g, conn.Options{})
		kafkatest.Deliver(t, s, kafkatest.Row(topic, "k", "0", 0), kafkatest.Row(topic, "l", "0", 1))
		g.set(func() {
			g.beforeOffsets = func(context.Context) error {
				g.set(func() { g.beforeOffsets, g.foreign[1] = nil, true })
				return nil
			}
		})
		results := kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "1", 0), kafkatest.Row(topic, "l", "1", 1))
		require.Nil(t, results[0].Failure)
		require.Equal(t, event.ClassFenced, results[1].Failure.Class)
		kafkatest.Mark(results)
		require.Equal(t, []string{"0", "0", "1"}, kafkatest.Values(kafkatest.ReadCommitted(t, seed, topic)[0]), "the other lane's event is its new owner's to send")
		var all []string
		for _, r := range kafkatest.StableRecords(t, seed, topic, kgo.ReadUncommitted())[0] {
			all = append(all, string(r.Value))
		}
		require.Equal(t, []string{"0", "0", "1", "1", "1"}, all)
	})
}

// The outage begins before the first record, between transactions, or within one. No event uses up an attempt.
func TestWrite_ResumesAfterAnOutage(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 2, nil)
		g := newLanes(t, seed, 2)
		wire := kafkatest.NewLink()
		wire.Set(kafkatest.LinkCut, "")
		s := openTx(t, seed, g, conn.Options{Dial: wire.Dial, ResponseTimeout: 200 * time.Millisecond}, kafkatest.ShortTimeouts...)
		recs := func(n int) []event.Record {
			return []event.Record{kafkatest.Row(topic, "a", fmt.Sprint(n), 0), kafkatest.Row(topic, "b", fmt.Sprint(n), 1)}
		}
		for _, r := range kafkatest.SendNow(t, s, recs(0)...) {
			require.Equal(t, event.ClassUnavailable, r.Failure.Class)
			require.Equal(t, conn.CodeUnreachable, r.Failure.Code)
		}
		require.Error(t, s.Health().Trouble)
		wire.Set(kafkatest.LinkUp, "")
		kafkatest.Deliver(t, s, recs(0)...)

		wire.Set(kafkatest.LinkCut, "")
		for _, r := range kafkatest.SendNow(t, s, recs(1)...) {
			require.Equal(t, event.ClassUnavailable, r.Failure.Class)
		}
		wire.Set(kafkatest.LinkUp, "")
		kafkatest.Deliver(t, s, recs(1)...)

		g.set(func() { g.beforeOffsets = func(context.Context) error { wire.Set(kafkatest.LinkCut, ""); return nil } })
		for _, r := range kafkatest.SendNow(t, s, recs(2)...) {
			require.Equal(t, event.ClassUnavailable, r.Failure.Class)
		}
		g.set(func() { g.beforeOffsets = nil })
		wire.Set(kafkatest.LinkUp, "")
		kafkatest.Deliver(t, s, recs(2)...)
		require.NoError(t, s.Health().Trouble)
		kafkatest.RequireCommittedInOrder(t, seed, topic, 2, 3)
	})
}

// With this response timeout, a write that retried until it gave up would hang.
func TestWrite_ReportsAMissingACLWithoutRetrying(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		key  kmsg.Key
		err  *kerr.Error
		hint string
	}{
		{kmsg.InitProducerID, kerr.TransactionalIDAuthorizationFailed, "--operation Write --operation Describe --transactional-id"},
		{kmsg.TxnOffsetCommit, kerr.GroupAuthorizationFailed, "--operation Read --group"},
		{kmsg.TxnOffsetCommit, kerr.TopicAuthorizationFailed, "--operation Read --operation Write --operation Create --operation DescribeConfigs --topic"},
	} {
		t.Run(c.err.Message, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
			seed := k.ListenAddrs()[0]
			s := openTx(t, seed, newLanes(t, seed, 1), conn.Options{ResponseTimeout: time.Hour})
			fault := k.Fault(kfake.Fault{Keys: []kmsg.Key{c.key}, Err: c.err, Count: -1})
			f := kafkatest.SendNow(t, s, kafkatest.Row("t", "k", "v", 0))[0].Failure
			require.Equal(t, event.ClassRelay, f.Class)
			require.Equal(t, c.err.Message, f.Code)
			require.Contains(t, f.Hint.String(), c.hint)
			fault.Remove()
			kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row("t", "k", "0", 0))))
			kafkatest.RequireCommittedInOrder(t, seed, "t", 1, 1)
		})
	}
}
