package txn

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/topics"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestUnresponsive_PartitionIsLeftOutUntilItAnswers(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "hole", "open"))
	seed := k.ListenAddrs()[0]
	const patience = 2 * time.Second
	g := newLanes(t, seed, 2)
	s := openTx(t, seed, g, conn.Options{ResponseTimeout: patience})
	kafkatest.Deliver(t, s, kafkatest.Row("hole", "a", "0", 0), kafkatest.Row("open", "a", "0", 1))
	resume := kafkatest.Stall(k, "hole")
	results := kafkatest.SendNow(t, s, kafkatest.Row("hole", "a", "1", 0), kafkatest.Row("open", "a", "1", 1), kafkatest.Row("hole", "a", "2", 0), kafkatest.Row("open", "a", "2", 1))
	for i := range 4 {
		if i%2 == 1 {
			require.Nil(t, results[i].Failure)
			continue
		}
		require.Equal(t, relay.ClassUnavailable, results[i].Failure.Class)
		require.Regexp(t, `topic hole: partition 0 did not respond within [\d.]+s`, results[i].Failure.Text)
	}
	kafkatest.Mark(results)
	require.Equal(t, []string{"hole"}, s.Health().Topics)
	require.True(t, s.Health().Stalled())
	hole := topics.Partition{Topic: "hole"}
	retryAt := func(at time.Time) { // The test decides when the pause ends, not the clock.
		o := s.unresponsive.partitions[hole]
		require.Equal(t, 1, o.tries)
		o.retryAt = at
		s.unresponsive.partitions[hole] = o
	}
	retryAt(time.Now().Add(time.Hour))
	results = kafkatest.SendNow(t, s, kafkatest.Row("hole", "a", "1", 0), kafkatest.Row("open", "a", "3", 1))
	require.Equal(t, relay.CodePartitionBusy, results[0].Failure.Code, "it is not waited for again")
	require.Nil(t, results[1].Failure)
	kafkatest.Mark(results)
	resume()
	retryAt(time.Now())
	kafkatest.Deliver(t, s, kafkatest.Row("hole", "a", "1", 0), kafkatest.Row("hole", "a", "2", 0))
	require.False(t, s.Health().Stalled())
	require.Equal(t, []string{"0", "1", "2"}, kafkatest.Values(kafkatest.ReadCommitted(t, seed, "hole")[0]))
	require.Equal(t, []string{"0", "1", "2", "3"}, kafkatest.Values(kafkatest.ReadCommitted(t, seed, "open")[0]))
}

func TestUnresponsive_TopicDoesNotStopOtherTopics(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "hole", "open"))
	seed := k.ListenAddrs()[0]
	relays, writes := 2, tier.Pick(3, 20)
	var sinks []relay.Sink
	for i := range relays {
		s := openTx(t, seed, newLanes(t, seed, 2), conn.Options{ResponseTimeout: 3 * time.Second})
		sinks = append(sinks, s)
		kafkatest.Deliver(t, s, kafkatest.Row("hole", fmt.Sprint("r", i), "0", 0), kafkatest.Row("open", fmt.Sprint("r", i), "0", 1))
	}
	resume := kafkatest.Stall(k, "hole")
	for i, s := range sinks {
		for n := range writes {
			results := kafkatest.SendNow(t, s, kafkatest.Row("hole", fmt.Sprint("r", i), "1", 0), kafkatest.Row("open", fmt.Sprint("r", i), fmt.Sprint(n+1), 1))
			require.Equal(t, relay.ClassUnavailable, results[0].Failure.Class)
			require.Nil(t, results[1].Failure)
			kafkatest.Mark(results)
		}
	}
	resume()
	for i, s := range sinks {
		kafkatest.Deliver(t, s, kafkatest.Row("hole", fmt.Sprint("r", i), "1", 0))
	}
	kafkatest.RequireCommittedInOrder(t, seed, "hole", relays, 2)
	kafkatest.RequireCommittedInOrder(t, seed, "open", relays, writes+1)
}

func TestUnresponsive_SlowBrokerGetsMoreTime(t *testing.T) {
	t.Parallel()
	const patience = 200 * time.Millisecond
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "far"))
	k.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		k.SleepControl(func() { time.Sleep(3 * patience) })
		return nil, nil, false
	})
	s := openTx(t, k.ListenAddrs()[0], newLanes(t, k.ListenAddrs()[0], 1), conn.Options{ResponseTimeout: patience})
	for n := range 3 {
		kafkatest.Deliver(t, s, kafkatest.Row("far", "a", fmt.Sprint(n), 0))
	}
	require.Equal(t, []string{"0", "1", "2"}, kafkatest.Values(kafkatest.ReadCommitted(t, k.ListenAddrs()[0], "far")[0]))
}
