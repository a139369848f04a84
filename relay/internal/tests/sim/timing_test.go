//go:build synctests

package sim

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// These tests check how long the Kafka layer takes. They run in virtual time, so a busy machine cannot fail them.

// timed is one broker with a topic t, on a virtual network.
type timed struct {
	*kfake.Cluster
	t   *testing.T
	net kfake.VirtualNetwork
}

func inVirtualTime(t *testing.T, f func(t *testing.T, k *timed)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		k := &timed{t: t}
		k.Cluster = kafkatest.Cluster(t, kfake.Ports(firstPort), kfake.ListenFn(k.net.Listen), kfake.SeedTopics(1, "t", "other"),
			kfake.BrokerConfigs(map[string]string{"group.consumer.session.timeout.ms": "6000", "group.consumer.heartbeat.interval.ms": "500"}))
		f(t, k)
	})
}

func (k *timed) config(more ...string) *cluster.Access {
	return clustertest.Access(k.t, kafkatest.Properties(brokerAddress(0), more...))
}

func (k *timed) sink(o conn.Options, more ...string) *cluster.Flow {
	if o.Dial == nil {
		o.Dial = k.net.DialContext
	}
	return clustertest.Flow(k.t, k.config(more...), o, nil)
}

// join starts a relay of an outbox with two lanes.
func (k *timed) join(keeper *kafkatest.Keeper, link *kafkatest.Link, more ...string) *cluster.Group {
	g := clustertest.Group(k.t, k.config(more...), conn.Options{Dial: link.Dial},
		control.Options{Outbox: "shop", Relay: keeper.Name, Table: "t", Lanes: 2, Flows: 1, SessionTimeout: 6 * time.Second}, nil)
	kafkatest.Join(k.t, g.Run, keeper)
	return g
}

func (k *timed) link() *kafkatest.Link {
	link := kafkatest.NewLink()
	link.Connect = k.net.DialContext
	return link
}

func TestTiming_TakeoverFollowsTheSessionTimeout(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, k *timed) {
				a, b := kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a"), kafkatest.NewKeeper(t, kafkatest.NewOwners(), "b")
				link := k.link()
				k.join(a, link, "group.protocol", protocol)
				heir := k.join(b, k.link(), "group.protocol", protocol)
				kafkatest.Until(t, "they share the lanes", func() bool { return a.Owners.Count("a") == 1 && b.Owners.Count("b") == 1 })
				link.Set(kafkatest.LinkHole, "")
				began := time.Now()
				kafkatest.Until(t, "b owns both", func() bool { return b.Owners.Count("b") == 2 && heir.Settled() })
				require.Less(t, time.Since(began), (6+2)*time.Second)
				link.Set(kafkatest.LinkUp, "")
			})
		})
	}
}

func TestTiming_WaitingRecordsLeaveSoonAfterAnOutage(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, k *timed) {
		link := k.link()
		s := k.sink(conn.Options{Dial: link.Dial})
		kafkatest.RequireAcked(t, kafkatest.Send(t, s, kafkatest.Record("t", "k", "0")))
		link.Set(kafkatest.LinkCut, "")
		w := kafkatest.Begin(t.Context(), s, kafkatest.Record("t", "k", "1"))
		time.Sleep(time.Minute) // The pauses between attempts reach their maximum.
		require.Zero(t, w.Reported())
		link.Set(kafkatest.LinkUp, "")
		returned := time.Now()
		w.Await(t, 1)
		require.Nil(t, w.Result(0).Failure)
		require.Less(t, time.Since(returned), 5*time.Second)
	})
}

func TestTiming_ForgottenProducerRecoversWithinSeconds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, k *timed) {
		s := k.sink(conn.Options{})
		for _, err := range []*kerr.Error{kerr.UnknownProducerID, kerr.OutOfOrderSequenceNumber, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping} {
			k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "t", Err: err, Count: 2})
			began := time.Now()
			kafkatest.RequireAcked(t, kafkatest.Send(t, s, kafkatest.Record("t", "k", "v")))
			require.Less(t, time.Since(began), 5*time.Second, err.Message)
		}
	})
}

// Each response restarts the timeout, but a Write returns after five times ResponseTimeout at the latest.
func TestTiming_WriteToASlowPartitionHasAnEnd(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, k *timed) {
		const patience = 500 * time.Millisecond
		k.ControlKey(int16(kmsg.Produce), func(kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			k.SleepControl(func() { time.Sleep(100 * time.Millisecond) })
			return nil, nil, false
		})
		s := k.sink(conn.Options{ResponseTimeout: patience}, "max.request.size", "1024")
		recs := slices.Repeat([]event.Record{kafkatest.Record("t", "k", strings.Repeat("x", 600))}, 30) // Each takes a round.
		began := time.Now()
		w := kafkatest.Begin(t.Context(), s, recs...)
		require.Equal(t, 5*patience, time.Since(began))
		require.Less(t, w.Reported(), len(recs))
		w.Await(t, len(recs))
		for i := range recs {
			require.Equal(t, event.Receipt{Topic: "t", Offset: int64(i)}, w.Result(i).Receipt, "the rest is reported later, and is written once")
		}
	})
}

func TestTiming_OnlyTheFirstWriteWaitsForAStalledPartition(t *testing.T) {
	const patience = 2 * time.Second
	write := func(t *testing.T, s event.Sink) (*kafkatest.Write, time.Duration) {
		began := time.Now()
		w := kafkatest.Begin(t.Context(), s, kafkatest.Row("t", "k", "v", 0), kafkatest.Row("other", "k", "v", 1))
		require.NotZero(t, w.Result(1).Receipt, "the other topic is acknowledged")
		return w, time.Since(began)
	}
	check := func(t *testing.T, k *timed, s event.Sink) {
		resume := kafkatest.Stall(k.Cluster, "t")
		_, took := write(t, s)
		require.Less(t, took, 3*patience)
		w, took := write(t, s)
		require.Equal(t, event.CodePartitionBusy, w.Result(0).Failure.Code)
		require.Less(t, took, patience/10)

		resume()
		returned := time.Now()
		kafkatest.Until(t, "the partition takes records", func() bool { return kafkatest.Send(t, s, kafkatest.Row("t", "k", "v", 0))[0].Failure == nil })
		require.Less(t, time.Since(returned), 5*time.Second)
	}
	t.Parallel()
	t.Run("at-least-once", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, k *timed) { check(t, k, k.sink(conn.Options{ResponseTimeout: patience})) })
	})
	t.Run("exactly-once", func(t *testing.T) {
		inVirtualTime(t, func(t *testing.T, k *timed) {
			keeper := kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a")
			g := k.join(keeper, k.link())
			kafkatest.Until(t, "a owns both lanes", func() bool { return keeper.Owners.Count("a") == 2 && g.Settled() })
			s := clustertest.Flow(t, k.config(), conn.Options{Dial: k.net.DialContext, ResponseTimeout: patience}, g)
			check(t, k, s)
		})
	})
}
