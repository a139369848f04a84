package consumertest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/inbox/consumer"
)

func TestConsumer_LogTruncatedWhileReading(t *testing.T) {
	t.Parallel()
	for _, policy := range []consumer.OffsetLost{consumer.StopOnLoss, consumer.ContinueOnLoss} {
		w := small(t, 1)
		w.produce(w.events(0, 0, 10, "a")...)
		r := w.start(func(o *consumer.Options) { o.OffsetLost = policy })
		w.await("all is read", func() bool { return w.committed(w.topic, 0) == 10 })

		// A new leader reports that the previous epoch ended at offset 4.
		noFetches := w.cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Topic: w.topic, Err: kerr.UnknownServerError, Count: -1})
		w.cluster.ControlKey(int16(kmsg.OffsetForLeaderEpoch), func(request kmsg.Request) (kmsg.Response, error, bool) {
			w.cluster.KeepControl()
			response := request.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
			response.Topics = []kmsg.OffsetForLeaderEpochResponseTopic{
				{Topic: w.topic, Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{EndOffset: 4}}},
			}
			return response, nil, true
		})
		w.cluster.ShufflePartitionLeaders()

		if policy == consumer.StopOnLoss {
			for range 2 { // a restart must not hide the loss
				select {
				case <-r.done:
				case <-time.After(30 * time.Second):
					t.Fatal("the consumer kept running")
				}
				require.ErrorContains(t, r.err, "truncated from offset 10 to 4: 6 messages are gone")
				require.EqualValues(t, 10, w.committed(w.topic, 0))
				r = w.start(nil)
			}
			continue
		}
		w.await("the committed offset moves back", func() bool { return w.committed(w.topic, 0) == 4 })
		noFetches.Remove()
		w.produce(w.events(0, 10, 2, "a")...)
		w.await("reading continues", func() bool { return w.committed(w.topic, 0) == 12 })
		require.Len(t, w.effects(""), 12)
		require.NoError(t, r.end())
	}
}
