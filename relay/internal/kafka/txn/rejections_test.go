package txn

import (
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
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Only the bad records fail, later ones with their keys are held back, and the rest commit in one transaction.
func TestRejections_AreIsolatedByBisection(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		records  int
		poisoned []int
	}{
		{1, []int{0}}, {2, []int{0}}, {2, []int{1}}, {2, []int{0, 1}}, {100, []int{50}}, {100, []int{0, 99}}, {101, []int{33, 34, 67}}, {17, []int{0, 2, 4, 6, 8, 10, 12, 14, 16}},
	} {
		t.Run(fmt.Sprint(c.records, c.poisoned), func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t)
			seed := k.ListenAddrs()[0]
			topic := kafkatest.NewTopic(t, seed, 2, nil)
			kafkatest.RejectPoison(k)
			g := newLanes(t, seed, 4)
			s := openTx(t, seed, g, conn.Options{ResponseTimeout: time.Minute})
			var recs []event.Record
			for i := range c.records {
				recs = append(recs, kafkatest.Row(topic, fmt.Sprintf("k%d", i%40), fmt.Sprintf("v%06d", i), int32(i%4)))
			}
			poisoned, bad := map[int]bool{}, map[string]bool{}
			for _, i := range c.poisoned {
				recs[i].Value = []byte(kafkatest.Poison)
				poisoned[i] = true
			}
			want := map[string]bool{}
			for i, r := range kafkatest.SendNow(t, s, recs...) {
				key := string(recs[i].Key)
				switch {
				case bad[key]:
					require.Equal(t, event.ClassHeld, r.Failure.Class, "record %d", i)
				case poisoned[i]:
					bad[key] = true
					require.Equal(t, event.ClassPermanent, r.Failure.Class)
					require.Equal(t, "INVALID_RECORD", r.Failure.Code)
				default:
					require.Nil(t, r.Failure, "record %d: %v", i, r.Failure)
					want[string(recs[i].Value)] = true
				}
			}
			for _, held := range kafkatest.ReadCommitted(t, seed, topic) {
				last := map[string]string{}
				for _, r := range held {
					require.True(t, want[string(r.Value)], "%s is there once", r.Value)
					delete(want, string(r.Value))
					require.Less(t, last[string(r.Key)], string(r.Value), "order")
					last[string(r.Key)] = string(r.Value)
				}
			}
			require.Empty(t, want)
			progressRecords := 0
			for _, records := range kafkatest.CommittedRecords(t, seed, g.topic.Name) {
				require.LessOrEqual(t, len(records), 1, "one transaction")
				progressRecords += len(records)
			}
			require.LessOrEqual(t, progressRecords, 4)
		})
	}
}

func TestRejections_FollowALoweredSizeLimit(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, map[string]string{"max.message.bytes": "5000"})
		s := openTx(t, seed, newLanes(t, seed, 2), conn.Options{}, "compression.type", "none")
		small := strings.Repeat("y", 100)
		kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "K", small+"0", 0))))
		kafkatest.SetTopicConfig(t, seed, topic, "max.message.bytes", "1000")
		kafkatest.AwaitSizeLimit(t, seed, topic, 1000)
		before := len(kafkatest.ReadCommitted(t, seed, topic)[0]) // This includes the probes.
		var recs []event.Record
		for i := range 30 {
			recs = append(recs, kafkatest.Row(topic, fmt.Sprint("k", i), fmt.Sprintf("%s-%02d", small, i), int32(i%2)))
		}
		recs[7] = kafkatest.Row(topic, "K", strings.Repeat("z", 1500), 0)
		recs[9] = kafkatest.Row(topic, "K", small+"1", 0)
		results := kafkatest.SendNow(t, s, recs...)
		for i, r := range results {
			switch i {
			case 7:
				require.Equal(t, "MESSAGE_TOO_LARGE", r.Failure.Code)
				require.Contains(t, r.Failure.Text, "topic limit 1000 (max.message.bytes)")
			case 9:
				require.Equal(t, event.ClassHeld, r.Failure.Class)
			default:
				require.Nil(t, r.Failure, "record %d: %v", i, r.Failure)
			}
		}
		kafkatest.Mark(results)
		require.Len(t, kafkatest.ReadCommitted(t, seed, topic)[0], before+28)
	})
}

func TestRejections_OfATopicFailOnlyItsRecords(t *testing.T) {
	t.Parallel()
	for err, class := range map[*kerr.Error]event.Class{
		kerr.TopicAuthorizationFailed: event.ClassUnavailable,
		kerr.UnknownTopicOrPartition:  event.ClassPermanent,
		kerr.UnknownTopicID:           event.ClassUnavailable,
		kerr.InvalidTimestamp:         event.ClassUnavailable,
		kerr.PolicyViolation:          event.ClassUnavailable,
		kerr.InvalidRequest:           event.ClassUnavailable,
		kerr.InvalidRecord:            event.ClassPermanent,
		kerr.UnknownServerError:       event.ClassRetriable,
	} {
		t.Run(err.Message, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t, kfake.SeedTopics(1, "bad", "good"))
			seed := k.ListenAddrs()[0]
			s := openTx(t, seed, newLanes(t, seed, 2), conn.Options{})
			kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row("bad", "a", "0", 0), kafkatest.Row("good", "a", "0", 1))))
			fault := k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "bad", Err: err, Count: -1})
			results := kafkatest.SendNow(t, s, kafkatest.Row("bad", "a", "1", 0), kafkatest.Row("good", "a", "1", 1))
			fault.Remove()
			require.NotNil(t, results[0].Failure)
			require.Equal(t, class, results[0].Failure.Class, "%v", results[0].Failure)
			require.Nil(t, results[1].Failure)
			kafkatest.Mark(results)
			require.Equal(t, []string{"0", "1"}, kafkatest.Values(kafkatest.ReadCommitted(t, seed, "good")[0]))
			if class != event.ClassPermanent || err == kerr.InvalidRecord {
				kafkatest.Deliver(t, s, kafkatest.Row("bad", "a", "1", 0), kafkatest.Row("good", "a", "2", 1))
				require.Equal(t, []string{"0", "1"}, kafkatest.Values(kafkatest.ReadCommitted(t, seed, "bad")[0]))
			}
		})
	}
}
