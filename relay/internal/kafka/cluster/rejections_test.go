package cluster_test

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// One record of 150 kB is among 100 small ones with other keys, in a partition that accepts 100 kB.
func TestSink_OversizeRecordFailsAlone(t *testing.T) {
	t.Parallel()
	random := make([]byte, 150_000)
	for i := range random {
		random[i] = byte(rand.Uint32())
	}
	same := bytes.Repeat([]byte("x"), len(random))
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		for _, c := range []struct {
			name    string
			props   []string
			big     []byte
			refused string // the limit that is named; empty when the record fits once compressed
		}{
			{"random, client limit above", []string{"max.request.size", "1000000"}, random, "topic limit 100000 (max.message.bytes)"},
			{"random, client limit below", []string{"max.request.size", "50000"}, random, "client limit 50000 (max.request.size)"},
			{"random, client without limit", nil, random, "topic limit 100000 (max.message.bytes)"},
			{"compressible, not compressed", nil, same, "topic limit 100000 (max.message.bytes)"},
			{"compressible, compressed", []string{"compression.type", "zstd"}, same, ""},
			{"random, compressed", []string{"compression.type", "lz4"}, random, "topic limit 100000 (max.message.bytes)"},
			{"compressible, compressed, client limit below", []string{"compression.type", "gzip", "max.request.size", "120000"}, same, "topic limit 100000 (max.message.bytes)"},
		} {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				topic := kafkatest.NewTopic(t, seed, 1, map[string]string{"max.message.bytes": "100000"})
				s := open(t, clustertest.Access(t, kafkatest.Properties(seed, c.props...)), conn.Options{})
				recs := make([]event.Record, 101)
				for i := range recs {
					recs[i] = kafkatest.Record(topic, fmt.Sprintf("k%d", i), "0123456789")
				}
				recs[50].Value = c.big
				size := recordsize.BatchOverhead + recordsize.Of(&recs[50])
				for i, r := range kafkatest.Send(t, s, recs...) {
					if i != 50 || c.refused == "" {
						require.Nil(t, r.Failure, "record %d: %v", i, r.Failure)
						continue
					}
					require.Equal(t, event.ClassPermanent, r.Failure.Class)
					require.Equal(t, "MESSAGE_TOO_LARGE", r.Failure.Code)
					require.Equal(t, fmt.Sprintf("topic %s: record is %d bytes, %s", topic, size, c.refused), r.Failure.Text)
				}
				small := 0
				for _, r := range kafkatest.ReadAll(t, seed, topic)[0] {
					if len(r.Value) == 10 {
						small++
					}
				}
				require.Equal(t, 100, small)
			})
		}
	})
}

// Cached metadata never has the last word on a record, whether the limit was raised or lowered.
func TestSink_FollowsAChangedSizeLimit(t *testing.T) {
	t.Parallel()
	eachDelivery(t, func(t *testing.T, open openSink) {
		kafkatest.EachBroker(t, func(t *testing.T, seed string) { limitsThatChange(t, seed, open(t, seed)) })
	})
}

func limitsThatChange(t *testing.T, seed string, s event.Writer) {
	topic := kafkatest.NewTopic(t, seed, 1, map[string]string{"max.message.bytes": "2000"})
	big, small := strings.Repeat("x", 3000), strings.Repeat("y", 100)
	results := kafkatest.Send(t, s, kafkatest.Record(topic, "K", big), kafkatest.Record(topic, "K", small), kafkatest.Record(topic, "L", small), kafkatest.Record(topic, "K", small))
	require.Equal(t, event.ClassPermanent, results[0].Failure.Class)
	require.Equal(t, event.ClassHeld, results[1].Failure.Class)
	require.Nil(t, results[2].Failure)
	require.Equal(t, event.ClassHeld, results[3].Failure.Class)

	// After the limit is raised, the engine sends the same records in the same order.
	kafkatest.SetTopicConfig(t, seed, topic, "max.message.bytes", "5000")
	require.Eventually(t, func() bool {
		return kafkatest.Send(t, s, kafkatest.Record(topic, "K", big))[0].Failure == nil
	}, kafkatest.HangLimit, 50*time.Millisecond)
	for _, r := range kafkatest.Send(t, s, kafkatest.Record(topic, "K", small), kafkatest.Record(topic, "K", small)) {
		require.Nil(t, r.Failure)
	}
	lengths := func() (of []int) {
		for _, r := range kafkatest.ReadCommitted(t, seed, topic)[0] {
			if string(r.Key) == "K" {
				of = append(of, len(r.Value))
			}
		}
		return of
	}
	require.Equal(t, []int{3000, 100, 100}, lengths())

	// The sink has cached the higher limit, so it is the broker that rejects the batch.
	kafkatest.SetTopicConfig(t, seed, topic, "max.message.bytes", "1000")
	kafkatest.AwaitSizeLimit(t, seed, topic, 1000)
	recs := []event.Record{kafkatest.Record(topic, "a", small), kafkatest.Record(topic, "K", strings.Repeat("z", 1500)), kafkatest.Record(topic, "b", small), kafkatest.Record(topic, "K", small), kafkatest.Record(topic, "c", small)}
	results = kafkatest.Send(t, s, recs...)
	for _, i := range []int{0, 2, 4} {
		require.Nil(t, results[i].Failure, "record %d: %v", i, results[i].Failure)
	}
	require.Equal(t, "MESSAGE_TOO_LARGE", results[1].Failure.Code)
	require.Contains(t, results[1].Failure.Text, "topic limit 1000 (max.message.bytes)")
	require.Equal(t, event.ClassHeld, results[3].Failure.Class)
	require.Equal(t, []int{3000, 100, 100}, lengths())
}

func TestSink_IsolatesRejectedRecordsByBisection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		records  int
		poisoned []int
	}{
		{1, []int{0}}, {2, []int{0}}, {2, []int{1}}, {2, []int{0, 1}}, {100, []int{50}}, {100, []int{0, 99}}, {101, []int{33, 34, 67}}, {1000, []int{500, 501, 900}}, {17, []int{0, 2, 4, 6, 8, 10, 12, 14, 16}},
	} {
		t.Run(fmt.Sprint(c.records, c.poisoned), func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t)
			seed := k.ListenAddrs()[0]
			topic := kafkatest.NewTopic(t, seed, 1, nil)
			requests := kafkatest.RejectPoison(k)
			s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
			recs := make([]event.Record, c.records)
			poisoned := map[int]bool{}
			for i := range recs {
				recs[i] = kafkatest.Record(topic, fmt.Sprintf("k%d", i), fmt.Sprintf("v%06d", i))
			}
			for _, i := range c.poisoned {
				recs[i].Value = []byte(kafkatest.Poison)
				poisoned[i] = true
			}
			for i, r := range kafkatest.Send(t, s, recs...) {
				require.Equal(t, poisoned[i], r.Failure != nil, "record %d: %v", i, r.Failure)
				if r.Failure != nil {
					require.Equal(t, event.ClassPermanent, r.Failure.Class)
					require.Equal(t, "INVALID_RECORD", r.Failure.Code)
				}
			}
			held := kafkatest.ReadAll(t, seed, topic)[0]
			require.Len(t, held, c.records-len(c.poisoned))
			for i := 1; i < len(held); i++ {
				require.Less(t, string(held[i-1].Value), string(held[i].Value), "order")
			}
			// Each bad record takes about two rounds for each bisection.
			require.LessOrEqual(t, requests(), 3+len(c.poisoned)*2*11)
		})
	}
}

func TestSink_NothingOvertakesARejectedRecordOfItsKey(t *testing.T) {
	t.Parallel()
	eachDelivery(t, func(t *testing.T, open openSink) {
		for partitions, rounds := range map[int32]int{1: 20, 2: 5} {
			t.Run(fmt.Sprint(partitions), func(t *testing.T) {
				t.Parallel()
				checkRejections(t, open, partitions, rounds)
			})
		}
	})
}

func checkRejections(t *testing.T, open openSink, partitions int32, rounds int) {
	k := kafkatest.Cluster(t)
	seed := k.ListenAddrs()[0]
	topic := kafkatest.NewTopic(t, seed, partitions, nil)
	kafkatest.RejectPoison(k)
	s := open(t, seed)
	random := rand.New(rand.NewPCG(1, 2))
	for round := range rounds {
		recs := make([]event.Record, 300)
		first := map[string]int{} // the first bad record of each key
		for i := range recs {
			key := fmt.Sprintf("r%d-k%d", round, random.IntN(10))
			recs[i] = kafkatest.Record(topic, key, fmt.Sprintf("%06d", i))
			if random.IntN(60) == 0 {
				recs[i].Value = []byte(kafkatest.Poison)
				if _, known := first[key]; !known {
					first[key] = i
				}
			}
		}
		for i, r := range sendUntilDecided(t, s, recs) {
			at, hit := first[string(recs[i].Key)]
			switch {
			case !hit || i < at:
				require.Nil(t, r.Failure, "record %d: %v", i, r.Failure)
			case i == at:
				require.Equal(t, event.ClassPermanent, r.Failure.Class)
			default:
				require.Equal(t, event.ClassHeld, r.Failure.Class)
			}
		}
	}
	last := map[string]string{}
	for _, held := range kafkatest.ReadCommitted(t, seed, topic) {
		for _, r := range held {
			require.Less(t, last[string(r.Key)], string(r.Value))
			last[string(r.Key)] = string(r.Value)
		}
	}
}

// sendUntilDecided resends the records that were still suspects when a write ended.
func sendUntilDecided(t *testing.T, s event.Writer, recs []event.Record) []event.Result {
	results := kafkatest.Send(t, s, recs...)
	for {
		var open []int
		var again []event.Record
		for i, r := range results {
			if r.Failure != nil && r.Failure.Code == conn.CodeSuspect {
				open, again = append(open, i), append(again, recs[i])
			}
		}
		if len(open) == 0 {
			return results
		}
		for n, r := range kafkatest.Send(t, s, again...) {
			results[open[n]] = r
		}
	}
}
