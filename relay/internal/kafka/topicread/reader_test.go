package topicread_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/topicread"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// tenRecords returns a reader that gets one record with each fetch, and the extent of the second of two partitions.
func tenRecords(t *testing.T, seed string) (*topicread.Reader, topicread.Extent) {
	topic := kafkatest.NewTopic(t, seed, 2, nil)
	produce(t, seed, topic, 10)
	r, err := topicread.New(t.Context(), kafkatest.Client(t, seed), topic)
	require.NoError(t, err)
	r.Bytes = 1
	extents, err := r.Committed(t.Context())
	require.NoError(t, err)
	require.Equal(t, topicread.Extent{To: 10}, extents[1])
	return r, extents[1]
}

func produce(t *testing.T, seed, topic string, n int) {
	client := kafkatest.Client(t, seed, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	for range n {
		record := &kgo.Record{Topic: topic, Partition: 1, Value: []byte(strings.Repeat("x", 100))}
		require.NoError(t, client.ProduceSync(t.Context(), record).FirstErr())
	}
}

func TestRead_SkipsRecordsThatKafkaHasDeleted(t *testing.T) {
	t.Parallel()
	const beforeTheRead = -1
	for name, c := range map[string]struct {
		added     int             // So many records follow the extent.
		deletions map[int64]int64 // After the record at an offset is read, the log starts at another.
		want      []int64
	}{
		"none":                    {want: []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}},
		"some, before the read":   {deletions: map[int64]int64{beforeTheRead: 5}, want: []int64{5, 6, 7, 8, 9}},
		"all, before the read":    {deletions: map[int64]int64{beforeTheRead: 10}},
		"more than the extent":    {added: 5, deletions: map[int64]int64{beforeTheRead: 12}},
		"some, with more written": {added: 5, deletions: map[int64]int64{beforeTheRead: 8}, want: []int64{8, 9}},
		"twice during the read":   {deletions: map[int64]int64{1: 4, 4: 8}, want: []int64{0, 1, 4, 8, 9}},
		"the rest":                {deletions: map[int64]int64{2: 10}, want: []int64{0, 1, 2}},
		"only those already read": {deletions: map[int64]int64{7: 8}, want: []int64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kafkatest.EachBroker(t, func(t *testing.T, seed string) {
				r, extent := tenRecords(t, seed)
				produce(t, seed, r.Topic, c.added)
				reached := func(offset int64) {
					if start, ok := c.deletions[offset]; ok {
						kafkatest.DeleteRecords(t, seed, r.Topic, 1, start)
					}
				}
				reached(beforeTheRead)
				var got []int64
				require.NoError(t, r.Read(kafkatest.Context(t), 1, extent, func(rec *kgo.Record) error {
					got = append(got, rec.Offset)
					reached(rec.Offset)
					return nil
				}))
				require.Equal(t, c.want, got)
			})
		})
	}
}

func TestRead_FailsBeyondTheEndOfTheLog(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		r, _ := tenRecords(t, seed)
		kafkatest.DeleteRecords(t, seed, r.Topic, 1, 5)
		err := r.Read(kafkatest.Context(t), 1, topicread.Extent{From: 20, To: 30}, func(*kgo.Record) error { return nil })
		require.ErrorIs(t, err, kerr.OffsetOutOfRange)
	})
}

// Once a client has read its quota's worth for ten seconds, Kafka answers it without records until those have passed.
func TestRead_WaitsOutAQuota(t *testing.T) {
	t.Parallel()
	const records, size, rate = 50, 25_000, 100_000
	seed := kafkatest.RealBroker(t)
	topic := kafkatest.NewTopic(t, seed, 1, nil)
	limit := func(remove bool) {
		results, err := kafkatest.Admin(t, seed).AlterClientQuotas(kafkatest.Context(t), []kadm.AlterClientQuotaEntry{{
			Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &topic}},
			Ops:    []kadm.AlterClientQuotaOp{{Key: "consumer_byte_rate", Value: rate, Remove: remove}},
		}})
		require.NoError(t, err)
		require.NoError(t, results[0].Err)
	}
	limit(false)
	defer limit(true)
	producer := kafkatest.Client(t, seed, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0))
	for range records {
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, size)}).FirstErr())
	}
	r, err := topicread.New(t.Context(), kafkatest.Client(t, seed, kgo.ClientID(topic)), topic)
	require.NoError(t, err)
	r.Bytes = size
	read := 0
	require.NoError(t, r.Read(kafkatest.Context(t), 0, topicread.Extent{To: records}, func(*kgo.Record) error {
		read++
		return nil
	}))
	require.Equal(t, records, read)
}
