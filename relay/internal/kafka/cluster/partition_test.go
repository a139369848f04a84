package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// An empty key is hashed like any other, while records without a key rotate over the partitions.
func TestSink_WritesToTheJavaClientsPartitions(t *testing.T) {
	t.Parallel()
	eachDelivery(t, func(t *testing.T, open openSink) {
		seed := kafkatest.Cluster(t).ListenAddrs()[0]
		topic := kafkatest.NewTopic(t, seed, 12, nil)
		s := open(t, seed)
		// The Java client 4.3.1 chose these partitions.
		for key, want := range map[string]int32{"": 9, "a": 4, "order-71": 1, "order-72": 5, "größe": 8, "\x00": 8, "\xff\xff\xff\xff\xff\xff\xff": 7} {
			r := kafkatest.Send(t, s, kafkatest.Record(topic, key, "v"))[0]
			require.Nil(t, r.Failure)
			require.Equal(t, want, r.Receipt.Partition, "%q", key)
		}
		seen := map[int32]bool{}
		for range 24 {
			r := kafkatest.Send(t, s, event.Record{Topic: topic, Value: []byte("v")})[0]
			require.Nil(t, r.Failure)
			seen[r.Receipt.Partition] = true
		}
		require.Len(t, seen, 12, "records without a key take turns over the partitions")
	})
}

// A batch for each record would be the most expensive way to send them.
func TestSink_KeylessRecordsShareBatches(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	topic := kafkatest.NewTopic(t, seed, 12, nil)
	s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
	recs := make([]event.Record, 100)
	for i := range recs {
		recs[i] = event.Record{Topic: topic, Value: make([]byte, 1000)}
	}
	seen := map[int32]int{}
	for _, r := range kafkatest.Send(t, s, recs...) {
		require.Nil(t, r.Failure)
		seen[r.Receipt.Partition]++
	}
	require.Len(t, seen, 2, "100 kB in batches of 64 KiB")
}
