package kafkatest

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

// ReadAll reads a topic that has no transactions, by partition.
func ReadAll(t testing.TB, seed, topic string) [][]relaytest.SinkRecord {
	t.Helper()
	ends, err := Admin(t, seed).ListEndOffsets(t.Context(), topic)
	require.NoError(t, err)
	require.NoError(t, ends.Error())
	held := make([][]relaytest.SinkRecord, len(ends[topic]))
	left := int64(0)
	from := map[int32]kgo.Offset{}
	for p, end := range ends[topic] {
		left += end.Offset
		from[p] = kgo.NewOffset().AtStart()
	}
	c := Client(t, seed, kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}))
	ctx, cancel := context.WithTimeout(t.Context(), HangLimit)
	defer cancel()
	for left > 0 {
		fetches := c.PollFetches(ctx)
		require.NoError(t, fetches.Err0())
		fetches.EachRecord(func(r *kgo.Record) {
			left--
			var headers []event.Header
			for _, h := range r.Headers {
				headers = append(headers, event.Header{Name: h.Key, Value: h.Value})
			}
			held[r.Partition] = append(held[r.Partition], relaytest.SinkRecord{Offset: r.Offset, Key: r.Key, Value: r.Value, Headers: headers})
		})
	}
	return held
}

// ReadCommitted is CommittedRecords in the form that relaytest uses.
func ReadCommitted(t testing.TB, seed, topic string) [][]relaytest.SinkRecord {
	t.Helper()
	var held [][]relaytest.SinkRecord
	for p, records := range CommittedRecords(t, seed, topic) {
		held = append(held, nil)
		for _, r := range records {
			var headers []event.Header
			for _, h := range r.Headers {
				headers = append(headers, event.Header{Name: h.Key, Value: h.Value})
			}
			held[p] = append(held[p], relaytest.SinkRecord{Offset: r.Offset, Key: r.Key, Value: r.Value, Headers: headers})
		}
	}
	return held
}

// CommittedRecords waits until the topic has no open transaction, and reads its committed records by partition.
func CommittedRecords(t testing.TB, seed, topic string) [][]*kgo.Record {
	t.Helper()
	return StableRecords(t, seed, topic, kgo.ReadCommitted())
}

// StableRecords is CommittedRecords for either isolation level.
func StableRecords(t testing.TB, seed, topic string, level kgo.IsolationLevel) [][]*kgo.Record {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), HangLimit)
	defer cancel()
	adm := Admin(t, seed)
	var ends kadm.ListedOffsets
	require.Eventually(t, func() bool {
		var err error
		ends, err = adm.ListEndOffsets(ctx, topic)
		stable, err2 := adm.ListCommittedOffsets(ctx, topic)
		if err != nil || err2 != nil || ends.Error() != nil || stable.Error() != nil {
			return false
		}
		for p, end := range ends[topic] {
			if stable[topic][p].Offset < end.Offset {
				return false
			}
		}
		return true
	}, HangLimit, 5*time.Millisecond, "topic %s has open transactions", topic)
	starts, err := adm.ListStartOffsets(ctx, topic)
	require.NoError(t, err)
	held := make([][]*kgo.Record, len(ends[topic]))
	from, next := map[int32]kgo.Offset{}, map[int32]int64{}
	for p, end := range ends[topic] {
		if end.Offset > max(starts[topic][p].Offset, 0) {
			from[p] = kgo.NewOffset().AtStart()
			next[p] = end.Offset
		}
	}
	c := Client(t, seed, kgo.FetchIsolationLevel(level), kgo.KeepControlRecords(), kgo.FetchMaxWait(200*time.Millisecond),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}))
	defer c.Close()
	for len(next) > 0 {
		fetches := c.PollFetches(ctx)
		require.NoError(t, fetches.Err0())
		fetches.EachRecord(func(r *kgo.Record) {
			if !r.Attrs.IsControl() {
				held[r.Partition] = append(held[r.Partition], r)
			}
			if r.Offset+1 >= next[r.Partition] {
				delete(next, r.Partition)
			}
		})
	}
	return held
}

// Values returns the values of records.
func Values(held []relaytest.SinkRecord) (values []string) {
	for _, r := range held {
		values = append(values, string(r.Value))
	}
	return values
}

// RequireInOrder expects each of so many keys to have the values 0 to each-1, once and in order.
func RequireInOrder(t *testing.T, seed, topic string, keys, each int) {
	t.Helper()
	RequireCounters(t, ReadAll(t, seed, topic), keys, each)
}

// RequireCommittedInOrder is RequireInOrder for a reader of committed records.
func RequireCommittedInOrder(t *testing.T, seed, topic string, keys, each int) {
	t.Helper()
	RequireCounters(t, ReadCommitted(t, seed, topic), keys, each)
}

// RequireCounters is RequireInOrder for records that were read already.
func RequireCounters(t *testing.T, partitions [][]relaytest.SinkRecord, keys, each int) {
	t.Helper()
	next := map[string]int{}
	for _, held := range partitions {
		for _, r := range held {
			require.Equal(t, fmt.Sprint(next[string(r.Key)]), string(r.Value), "key %s", r.Key)
			next[string(r.Key)]++
		}
	}
	require.Len(t, next, keys)
	for key, n := range next {
		require.Equal(t, each, n, "key %s", key)
	}
}
