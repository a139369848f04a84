package kafka

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay"
)

func TestTransactions_StayWithinTheBrokersMaxTimeout(t *testing.T) {
	t.Parallel()
	k := cluster(t, kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	s := openTx(t, seed, newLanes(t, seed, 1), Options{Patience: 10 * time.Second})
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout, Count: -1,
		When: func(r kmsg.Request) bool { return r.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis > 30_000 }})
	s.base.throttle.longest.record(10 * time.Second)
	require.Equal(t, time.Minute, s.timeoutFor(0))
	wellSent(t, sendTx(t, s, row("t", "a", "0", 0)))
	require.Equal(t, 30*time.Second, s.timeoutFor(0))
}

func TestMaxRequestSize_CountsTheRequestHeader(t *testing.T) {
	t.Parallel()
	seed := cluster(t, kfake.SeedTopics(1, "t")).ListenAddrs()[0]
	o := Options{Patience: 10 * time.Second}
	for _, s := range []relay.Sink{
		open(t, parsed(t, properties(seed, "max.request.size", "2000")), o),
		openTx(t, seed, newLanes(t, seed, 1), o, "max.request.size", "2000"),
	} {
		large := row("t", "a", strings.Repeat("x", 1900), 0)
		require.LessOrEqual(t, batchOverhead+sizeOf(&large), 2000)
		results := sendTx(t, s, row("t", "a", "0", 0), large, row("t", "a", "2", 0), row("t", "b", "0", 0))
		require.Nil(t, results[0].Failure)
		require.NotNil(t, results[1].Failure)
		require.Equal(t, relay.ClassPermanent, results[1].Failure.Class)
		require.Contains(t, results[1].Failure.Text, "max.request.size")
		require.Equal(t, held("t"), results[2].Failure)
		require.Nil(t, results[3].Failure)
	}
}

func TestTransactions_UseTheConfiguredTimeout(t *testing.T) {
	t.Parallel()
	k := cluster(t, kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	s := openTx(t, seed, newLanes(t, seed, 1), Options{Patience: time.Minute}, "transaction.timeout.ms", "600000")
	require.Equal(t, 10*time.Minute, s.timeoutFor(0))

	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.InvalidTransactionTimeout, Count: -1,
		When: func(r kmsg.Request) bool { return r.(*kmsg.InitProducerIDRequest).TransactionTimeoutMillis > 14_000 }})
	all := &ownership{owner: map[int32]string{}}
	startGroup(t, seed, GroupOptions{Name: "shop", Table: "t", Lanes: 1, Flows: 1}, newKeeper(t, all, "a"), Options{}, "transaction.timeout.ms", "14000")
	until(t, time.Minute, "the lane, although the default timeout is refused", func() bool { return all.has("a") == 1 })
}
