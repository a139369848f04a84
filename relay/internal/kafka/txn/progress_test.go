package txn

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestProgress_IsSplitOverSeveralRecords(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 2, nil)
		g := newLanes(t, seed, 2)
		s := openTx(t, seed, g, conn.Options{})
		long := strings.Repeat("r", 200)
		var recs []event.Record
		for i := range 3000 {
			r := kafkatest.Row(topic, fmt.Sprint("k", i%7), fmt.Sprint(i), 1)
			r.Row = event.RowID(fmt.Sprint(long, i))
			recs = append(recs, r)
		}
		results := kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, recs...))
		first := g.Offset(1).Offset
		stored := 0
		records := kafkatest.CommittedRecords(t, seed, g.topic.Name)[1]
		require.Greater(t, len(records), 2)
		for _, r := range records {
			rows, err := progress.Decode(r.Value)
			require.NoError(t, err)
			stored += len(rows)
		}
		require.Equal(t, len(recs), stored)
		require.Equal(t, records[0].Offset, first)
		kafkatest.Mark(results)
		require.Equal(t, records[len(records)-1].Offset+1, g.Offset(1).Offset)
	})
}

func TestProgress_FallsBackToRecordsIfMetadataIsTooLarge(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	k.ControlKey(int16(kmsg.TxnOffsetCommit), func(r kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		req := r.(*kmsg.TxnOffsetCommitRequest)
		resp := req.ResponseKind().(*kmsg.TxnOffsetCommitResponse)
		for _, rt := range req.Topics {
			t := kmsg.NewTxnOffsetCommitResponseTopic()
			t.Topic, t.TopicID = rt.Topic, rt.TopicID
			for _, rp := range rt.Partitions {
				if len(*rp.Metadata) < 90 {
					return nil, nil, false
				}
				p := kmsg.NewTxnOffsetCommitResponseTopicPartition()
				p.Partition, p.ErrorCode = rp.Partition, kerr.OffsetMetadataTooLarge.Code
				t.Partitions = append(t.Partitions, p)
			}
			resp.Topics = append(resp.Topics, t)
		}
		return resp, nil, true
	})
	g := newLanes(t, seed, 1)
	g.useInline = true
	s := openTx(t, seed, g, conn.Options{})
	for n := range 3 {
		kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row("t", "k", fmt.Sprint(n), 0))))
	}
	require.False(t, g.useInline, "DisableInline was called")
	require.Len(t, kafkatest.CommittedRecords(t, seed, g.topic.Name)[0], 3)
	kafkatest.RequireCommittedInOrder(t, seed, "t", 1, 3)
}

// When every slot is unmarked, the next write waits, and the lane's offset stays at the oldest unmarked record.
func TestProgress_UnmarkedTransactionsAreBounded(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		g := newLanes(t, seed, 1)
		s := openTx(t, seed, g, conn.Options{})
		var open [][]event.Result
		for n := range Slots {
			open = append(open, kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", fmt.Sprint(n), 0), kafkatest.Row(topic, "l", fmt.Sprint(n), 0))))
		}
		first := kafkatest.CommittedRecords(t, seed, g.topic.Name)[0][0].Offset
		require.Equal(t, first, g.Offset(0).Offset)
		require.Equal(t, first, groupOffsets(t, g)[0].Offset, "the group's offset is the oldest progress that is not marked")

		ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		defer cancel()
		p := kafkatest.Begin(ctx, s, kafkatest.Row(topic, "k", "no", 0))
		p.Await(t, 1)
		require.Equal(t, conn.CodeCancelled, p.Result(0).Failure.Code)

		open[0][0].Marked()
		require.Equal(t, first, g.Offset(0).Offset, "one of two rows is marked")
		sent := make(chan []event.Result)
		go func() {
			sent <- kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", fmt.Sprint(Slots), 0), kafkatest.Row(topic, "l", fmt.Sprint(Slots), 0))
		}()
		select {
		case <-sent:
			require.FailNow(t, "the slot was used again before its rows were marked")
		case <-time.After(100 * time.Millisecond):
		}
		open[0][1].Marked()
		require.Greater(t, g.Offset(0).Offset, first)
		kafkatest.RequireAcked(t, <-sent)
		records := kafkatest.CommittedRecords(t, seed, g.topic.Name)[0]
		require.Len(t, records, Slots+1)
		require.Equal(t, records[0].Key, records[Slots].Key, "progress that is marked is superseded")
		require.Equal(t, g.Offset(0).Offset, records[1].Offset)
		require.Equal(t, records[1].Offset, groupOffsets(t, g)[0].Offset)
		kafkatest.RequireCommittedInOrder(t, seed, topic, 2, Slots+1)
	})
}
