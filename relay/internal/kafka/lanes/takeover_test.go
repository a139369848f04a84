package lanes

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/txn"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// leaveUnmarked runs a relay that commits so many transactions in every lane, marks none, and stops.
func leaveUnmarked(t *testing.T, seed string, o control.Options, times int) {
	t.Helper()
	all := kafkatest.NewOwners()
	a := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
	kafkatest.Until(t, "a has all", func() bool { return all.Count("a") == int(o.Lanes) && a.Ownership.Settled() })
	a.Ownership.DisableInline()
	topic := kafkatest.NewTopic(t, seed, 1, nil)
	s := openTx(t, seed, a, conn.Options{})
	for n := range times {
		var recs []event.Record
		for lane := range o.Lanes {
			r := kafkatest.Row(topic, fmt.Sprint("k", lane), fmt.Sprint(n, "-", lane), lane)
			r.Row = kafkatest.LongRowID + r.Row // This forces a progress record.
			// The second transaction's events have no ids of their own.
			if n == 1 {
				r.Event = event.HashEvent(string(r.Row))
			}
			recs = append(recs, r)
		}
		kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, recs...))
	}
	require.NoError(t, a.Stop(t))
}

// successor returns a group that is about to take over lanes with two unmarked transactions each.
func successor(t *testing.T, seed string, opts conn.Options, lanes int32) *Group {
	t.Helper()
	o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: lanes, Flows: 1}
	leaveUnmarked(t, seed, o, 2)
	o.Relay = "b"
	b := newGroup(t, seed, o, opts)
	require.NoError(t, b.prepare(t.Context()))
	return b
}

func requireSent(t *testing.T, b *Group, lanes int32) {
	t.Helper()
	began := time.Now()
	taken, err := recoverAll(t, b)
	require.NoError(t, err)
	require.Len(t, taken, int(lanes))
	t.Logf("%d lanes: %s", lanes, time.Since(began).Round(100*time.Microsecond))
	for _, l := range taken {
		require.Len(t, l.Sent, 2, "lane %d", l.Lane)
	}
}

func TestTakeover_ReadsAllLanesInOneFetch(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	var reads, ends atomic.Int32
	for key, n := range map[kmsg.Key]*atomic.Int32{kmsg.Fetch: &reads, kmsg.ListOffsets: &ends} {
		k.ControlKey(int16(key), func(kmsg.Request) (kmsg.Response, error, bool) {
			k.KeepControl()
			n.Add(1)
			return nil, nil, false
		})
	}
	b := successor(t, k.ListenAddrs()[0], conn.Options{}, 16)
	reads.Store(0)
	ends.Store(0)
	requireSent(t, b, 16)
	require.EqualValues(t, 1, reads.Load(), "Fetch requests")
	require.EqualValues(t, 2, ends.Load(), "ListOffsets for the high watermark and for the last stable offset")
}

// It also logs how long recovery takes.
func TestTakeover_RecoversOverASlowNetwork(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		for _, rtt := range []time.Duration{0, 3 * time.Millisecond} {
			b := successor(t, seed, conn.Options{Dial: farAway(rtt)}, 16)
			for _, what := range []string{"with connections to make", "with connections"} {
				t.Log(rtt, what)
				requireSent(t, b, 16)
			}
		}
	})
}

// farAway returns a dialer that delays each connection and each request by rtt.
func farAway(rtt time.Duration) func(ctx context.Context, network, address string) (net.Conn, error) {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		time.Sleep(rtt)
		c, err := (&net.Dialer{}).DialContext(ctx, network, address)
		return &farConn{c, rtt}, err
	}
}

type farConn struct {
	net.Conn
	rtt time.Duration
}

func (c *farConn) Write(b []byte) (int, error) {
	time.Sleep(c.rtt)
	return c.Conn.Write(b)
}

// The next owner learns of exactly those rows that small transactions have published and that are not marked.
func TestTakeover_RecoversInlineProgress(t *testing.T) {
	t.Parallel()
	kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) {
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 2, Flows: 1}
		a := startIn(t, p, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
		kafkatest.Until(t, "a has all", func() bool { return a.owns(0) && a.owns(1) })
		needsV2(t, a.Group)
		topic := kafkatest.NewTopic(t, p.Seed, 2, nil)
		s := openTx(t, p.Seed, a, conn.Options{})
		want := map[event.RowID]event.SentRow{}
		for n := range 8 {
			recs := []event.Record{kafkatest.Row(topic, "k", fmt.Sprint(n), 0), kafkatest.Row(topic, "l", fmt.Sprint(n), 1)}
			results := kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, recs...))
			for i := range recs {
				want[recs[i].Row] = event.SentRow{Row: recs[i].Row, Event: recs[i].Event, Receipt: results[i].Receipt}
			}
			if n%2 == 0 {
				kafkatest.Mark(results)
				delete(want, recs[0].Row)
				delete(want, recs[1].Row)
			}
		}
		for _, records := range kafkatest.CommittedRecords(t, p.Seed, a.topic.Name) {
			// A transaction that coincides with a commit of the lane's metadata writes a progress record instead.
			require.Less(t, len(records), 4, "none of the four unmarked transactions used the metadata")
		}
		b := kafkatest.NewKeeper(t, kafkatest.NewOwners(), "b")
		second := startIn(t, p, o, b, conn.Options{})
		kafkatest.Until(t, "b has one", func() bool { return second.owns(0) != second.owns(1) })
		require.NoError(t, a.Stop(t))
		kafkatest.Until(t, "b has both", func() bool { return second.owns(0) && second.owns(1) })
		b.Lock()
		defer b.Unlock()
		got := map[event.RowID]event.SentRow{}
		for _, l := range b.Taken { // A takeover that is retried reports its rows again.
			for _, sent := range l.Sent {
				got[sent.Row] = sent
			}
		}
		require.Equal(t, want, got)
	})
}

// After any number of runs a lane has few keys, and a takeover reads the unmarked progress and nothing before it.
func TestTakeover_CompactionKeepsUnmarkedProgress(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	const runs, flows, lanes = 12, 2, 4
	run := func(t *testing.T, seed string, compact func()) {
		o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: lanes, Flows: flows}
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		all := kafkatest.NewOwners()
		waiting := map[int32]event.RowID{}
		for n := range runs {
			k := kafkatest.NewKeeper(t, all, "a")
			g := startGroup(t, seed, o, k, conn.Options{})
			kafkatest.Until(t, "all lanes are owned", func() bool {
				return !slices.ContainsFunc(control.AllLanes(lanes), func(lane int32) bool { return !g.owns(lane) })
			})
			g.Ownership.DisableInline()
			k.Lock()
			for _, l := range k.Taken {
				if n > 0 {
					require.Len(t, l.Sent, 2, "run %d, lane %d: the unmarked transaction and the one after it", n, l.Lane)
					require.Equal(t, waiting[l.Lane], l.Sent[0].Row)
				}
			}
			k.Unlock()
			for flow := range flows {
				s := openFlow(t, seed, g.topic, g.Ownership, flow, conn.Options{})
				for i := range 5 {
					var recs []event.Record
					for lane := int32(flow); lane < lanes; lane += flows {
						recs = append(recs, kafkatest.Row(topic, fmt.Sprint(lane), fmt.Sprint(n, i), lane))
						if i == 3 {
							waiting[lane] = recs[len(recs)-1].Row
						}
					}
					if sent := kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, recs...)); i != 3 {
						kafkatest.Mark(sent)
					}
				}
				copied := kafkatest.Row(topic, "copy", "for the dead-letter topic", int32(flow))
				copied.Row = ""
				kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, copied))
				require.NoError(t, s.Close(t.Context()))
			}
			require.NoError(t, g.Stop(t))
			compact()
		}
		for lane, records := range kafkatest.CommittedRecords(t, seed, o.Outbox+".postrider") {
			keys := map[string]bool{}
			for _, r := range records {
				keys[string(r.Key)] = true
			}
			t.Logf("lane %d: %d records under %d keys", lane, len(records), len(keys))
			require.LessOrEqual(t, len(keys), 2*txn.Slots, "slots of the lane's flow, and as many for copies")
		}
	}
	t.Run("compacted", func(t *testing.T) {
		t.Parallel()
		k := kafkatest.Cluster(t)
		run(t, k.ListenAddrs()[0], k.Compact)
	})
	t.Run("real", func(t *testing.T) {
		t.Parallel()
		run(t, kafkatest.RealBroker(t), func() {})
	})
}

// Lanes whose leaders answer are taken over, and the others are logged and retried.
func TestTakeover_DoesNotWaitForAnUnresponsiveBroker(t *testing.T) {
	t.Parallel()
	const lanes = 4
	for _, leads := range []int{0, 1} {
		t.Run(fmt.Sprint("a silent broker leads ", leads, " lanes"), func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t, kfake.NumBrokers(3))
			seeds := k.ListenAddrs()
			o := control.Options{Outbox: "x", Table: "t", Lanes: lanes, Flows: 1}
			all, wire, log := kafkatest.NewOwners(), kafkatest.NewLink(), &kafkatest.Log{}
			a := startGroup(t, seeds[0], o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
			kafkatest.Until(t, "a has all", func() bool { return all.Count("a") == lanes })
			b := startGroup(t, strings.Join(seeds, ","), o, kafkatest.NewKeeper(t, all, "b"), conn.Options{Dial: wire.Dial, Logger: log.Logger()})
			kafkatest.Until(t, "they share", func() bool { return all.Count("a") == lanes/2 && all.Count("b") == lanes/2 })
			silent := 0
			for int32(silent) == k.CoordinatorFor(b.topic.Name) || int32(silent) == k.CoordinatorFor(b.topic.TransactionalID(control.OffsetsID)) {
				silent++
			}
			leaders, held := map[int32]int32{}, all.Lanes("a")[:leads]
			for _, lane := range control.AllLanes(lanes) {
				if leaders[lane] = int32(silent+1) % 3; slices.Contains(held, lane) {
					leaders[lane] = int32(silent)
				}
				require.NoError(t, k.MoveTopicPartition(b.topic.Name, lane, leaders[lane]))
			}
			kafkatest.Until(t, "b knows the leaders", func() bool {
				ends, err := b.topic.Ends(t.Context(), control.AllLanes(lanes), control.HighWatermark)
				return err == nil && !slices.ContainsFunc(control.AllLanes(lanes), func(lane int32) bool { return ends[lane].Broker != leaders[lane] })
			})
			wire.Set(kafkatest.LinkHole, seeds[silent])
			require.NoError(t, a.Stop(t))
			kafkatest.Until(t, "the lanes with a responsive leader are owned", func() bool { return all.Count("b") == lanes-leads })
			if leads > 0 {
				kafkatest.Until(t, "the other lanes are logged", func() bool {
					return log.Has(fmt.Sprintf("cannot take over lanes; retrying\" lanes=%v", held))
				})
			}
			wire.Set(kafkatest.LinkUp, "")
			kafkatest.Until(t, "b owns every lane", func() bool { return all.Count("b") == lanes })
		})
	}
}

func TestTakeover_SkipsDeletedRecords(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		b := successor(t, seed, conn.Options{}, 2)
		ends, err := b.topic.Ends(t.Context(), control.AllLanes(2), control.LastStable)
		require.NoError(t, err)
		var all kadm.Offsets
		for lane, end := range ends {
			all.AddOffset(b.topic.Name, lane, end.Offset, -1)
		}
		kafkatest.SetTopicConfig(t, seed, b.topic.Name, "cleanup.policy", "delete")
		kafkatest.Until(t, "the records are deleted", func() bool {
			deleted, err := kafkatest.Admin(t, seed).DeleteRecords(t.Context(), all)
			return err == nil && deleted.Error() == nil
		})
		kafkatest.SetTopicConfig(t, seed, b.topic.Name, "cleanup.policy", "compact")
		taken, err := recoverAll(t, b)
		require.NoError(t, err)
		require.Len(t, taken, 2)
		require.Empty(t, taken[0].Sent)
	})
}

// No broker tells the client that the coordinator has moved, so only a new client gets a response.
func TestTakeover_ReplacesAClientWhoseCoordinatorIsGone(t *testing.T) {
	t.Parallel()
	for name, err := range map[string]error{"cut": errors.New("the broker is gone"), "silent": nil} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			coordinatorGone(t, err)
		})
	}
}

func coordinatorGone(t *testing.T, cut error) {
	const lanes = 4
	c := kafkatest.Cluster(t)
	seed := c.ListenAddrs()[0]
	o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: lanes, Flows: 1, SessionTimeout: 6 * time.Second}
	all := kafkatest.NewOwners()
	a := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
	kafkatest.Until(t, "the first has them all", func() bool { return all.Count("a") == lanes })
	b := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "b"), conn.Options{})
	kafkatest.Until(t, "they share", func() bool { return all.Count("a") == lanes/2 && all.Count("b") == lanes/2 })

	old := a.topic.Conn.Client()
	c.ControlKey(int16(kmsg.OffsetFetch), func(kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		return nil, cut, a.topic.Conn.Client() == old
	})
	require.NoError(t, b.Stop(t))
	kafkatest.Until(t, "the other's lanes come over", func() bool { return all.Count("a") == lanes })
	require.NotSame(t, old, a.topic.Conn.Client())
}

// During a rollback the older relay exits instead of guessing, which leaves the lanes to the newer ones.
func TestTakeover_RefusesProgressOfANewerRelease(t *testing.T) {
	t.Parallel()
	o := control.Options{Outbox: "shop", Table: "t", Lanes: 2, Flows: 1}
	for name, c := range map[string]struct {
		leave func(t *testing.T, seed string)
		want  string
	}{
		"offset metadata": {func(t *testing.T, seed string) {
			_, err := kafkatest.Admin(t, seed).CommitOffsets(t.Context(), "shop.postrider", kadm.Offsets{"shop.postrider": {1: {
				Topic: "shop.postrider", Partition: 1, At: 0, LeaderEpoch: -1, Metadata: `{"format":2,"relay":"b","table":"t"}`}}})
			require.NoError(t, err)
		}, "progress of lane 1: written by a newer version of the relay: format 2, but this version reads format 1; run that version until all events it sent are marked, or upgrade this relay to it"},
		"a progress record": {func(t *testing.T, seed string) {
			c := kafkatest.Client(t, seed, kgo.RecordPartitioner(kgo.ManualPartitioner()))
			require.NoError(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "shop.postrider", Partition: 0, Key: []byte("0/0"), Value: []byte{7, 0, 0}}).FirstErr())
		}, "progress of lane 0: written by a newer version of the relay: format 7, but this version reads format 1; run that version until all events it sent are marked, or upgrade this relay to it"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seed := kafkatest.Cluster(t).ListenAddrs()[0]
			leaveUnmarked(t, seed, o, 1)
			c.leave(t, seed)
			setup := startGroup(t, seed, o, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "b"), conn.Options{}).Refusal(t)
			require.Equal(t, c.want+"; if another program wrote to the control topic, "+control.HintReset.String(), setup.Error())
			require.Equal(t, diagnosis.Conflict, setup.Kind)
		})
	}
}

// Rewinding the offsets frees the name for another table, whose rows may have the same ids.
func TestTakeover_RewoundOffsetsMarkNoRowOnItsIDAlone(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	b := successor(t, seed, conn.Options{}, 1)
	var earliest kadm.Offsets
	earliest.AddOffset(b.topic.Name, 0, 0, -1)
	require.NoError(t, kafkatest.Admin(t, seed).CommitAllOffsets(t.Context(), b.topic.Name, earliest))

	taken, err := recoverAll(t, b)
	require.NoError(t, err)
	require.Len(t, taken[0].Sent, 1)
	require.Equal(t, event.HashEvent("0-0"), taken[0].Sent[0].Event)
}

// recoverAll runs the first half of a takeover of every lane.
func recoverAll(t *testing.T, g *Group) ([]event.TakenLane, error) {
	taken, _, err := (&takeover{Group: g, stepTimeout: kafkatest.HangLimit}).recover(t.Context(), control.AllLanes(g.topic.Lanes))
	return taken, err
}
