package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Each lane has one owner at a time, who learns the previous owner's low watermark.
func TestGroup_SharesLanesAsRelaysJoinAndLeave(t *testing.T) {
	t.Parallel()
	kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) {
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: p.Name, Table: "postgres://db/app outbox_events", Lanes: 6}
		a := kafkatest.NewKeeper(t, all, "a")
		for lane := range int32(6) {
			a.Lows[lane] = fmt.Sprint(100 + lane)
		}
		began := time.Now()
		hooks := &countingHooks{}
		o.SessionTimeout = p.Session
		observed := clustertest.Group(t, clustertest.Access(t, kafkatest.Properties(p.Seed, p.Props...)), conn.Options{}, o, hooks)
		first := kafkatest.Join(t, observed.Run, a)
		kafkatest.Until(t, "the first has all lanes", func() bool { return all.Count("a") == 6 })
		kafkatest.Until(t, "the takeover is reported", func() bool { return hooks.lanes.Load() == 6 })
		require.LessOrEqual(t, hooks.longest.Load(), int64(time.Since(began)), "the reported time is within the test's own")
		before := hooks.rebalances.Load()
		require.Positive(t, before)
		b := kafkatest.NewKeeper(t, all, "b")
		second := startIn(t, p, o, b, conn.Options{})
		kafkatest.Until(t, "both have half", func() bool { return all.Count("a") == 3 && all.Count("b") == 3 })
		require.Greater(t, hooks.rebalances.Load(), before)
		require.EqualValues(t, 6, hooks.lanes.Load(), "kept lanes are not taken over again")
		require.NoError(t, first.Stop(t))
		members, err := second.Topic().Members(t.Context())
		require.NoError(t, err)
		require.Len(t, members, 1, "a relay that stops leaves the group, so nobody waits for its session")
		kafkatest.Until(t, "the second has all", func() bool { return all.Count("b") == 6 })
		b.Lock()
		defer b.Unlock()
		for _, l := range b.Taken {
			require.Equal(t, fmt.Sprint(100+l.Lane), l.Low, "lane %d", l.Lane)
			require.Empty(t, l.Sent)
		}
	})
}

type countingHooks struct{ rebalances, lanes, longest atomic.Int64 }

func (h *countingHooks) Rebalanced() { h.rebalances.Add(1) }

func (h *countingHooks) TookOver(lanes int, took time.Duration) {
	h.lanes.Add(int64(lanes))
	h.longest.Store(max(h.longest.Load(), took.Nanoseconds()))
}

// That includes an empty assignment. A run that stops when the table is drained relies on it.
func TestGroup_SettlesOnceItOwnsItsAssignment(t *testing.T) {
	t.Parallel()
	kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) {
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: p.Name, Table: "postgres://db/app outbox_events", Lanes: 1}
		a := kafkatest.NewKeeper(t, all, "a")
		a.Refuse = errors.New("the database is down")
		first := startIn(t, p, o, a, conn.Options{})
		kafkatest.Until(t, "the lane is assigned, and offered again", func() bool { return a.Calls() > 1 })
		require.False(t, first.Settled())
		a.Lock()
		a.Refuse = nil
		a.Unlock()
		kafkatest.Until(t, "the lane is taken", first.Settled)
		require.Equal(t, 1, all.Count("a"))
		second := startIn(t, p, o, kafkatest.NewKeeper(t, all, "b"), conn.Options{})
		require.False(t, second.Settled(), "it has not joined yet")
		kafkatest.Until(t, "it knows that there is no lane for it", second.Settled)
	})
}

func TestGroup_RetriesAFailedTakeover(t *testing.T) {
	t.Parallel()
	all := kafkatest.NewOwners()
	k := kafkatest.NewKeeper(t, all, "a")
	k.Refuse = errors.New("the database does not answer")
	startGroup(t, kafkatest.Cluster(t).ListenAddrs()[0], control.Options{Outbox: "x", Table: "t", Lanes: 2}, k, conn.Options{})
	kafkatest.Until(t, "tried", func() bool { return k.Calls() > 2 })
	require.Zero(t, all.Count("a"))
	k.Lock()
	k.Refuse = nil
	k.Unlock()
	kafkatest.Until(t, "taken", func() bool { return all.Count("a") == 2 })
}

// With at-least-once delivery, events may be in flight by then, and the next owner would send them again.
func TestGroup_DrainsLanesRevokedDuringTakeover(t *testing.T) {
	t.Parallel()
	for _, protocol := range []string{"classic", "consumer"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			c := kafkatest.Cluster(t)
			given := make(chan struct{})
			var once sync.Once
			t.Cleanup(func() { once.Do(func() { close(given) }) })
			c.ControlKey(int16(kmsg.OffsetCommit), func(kmsg.Request) (kmsg.Response, error, bool) { // This holds the commit that names the first owner.
				c.SleepControl(func() { <-given })
				return nil, nil, false
			})
			all := kafkatest.NewOwners()
			a, b := kafkatest.NewKeeper(t, all, "a"), kafkatest.NewKeeper(t, all, "b")
			o := control.Options{Outbox: "x", Table: "t", Lanes: 4}
			startGroup(t, c.ListenAddrs()[0], o, a, conn.Options{}, "group.protocol", protocol)
			kafkatest.Until(t, "a has all", func() bool { return all.Count("a") == 4 })
			startGroup(t, c.ListenAddrs()[0], o, b, conn.Options{}, "group.protocol", protocol)
			kafkatest.Until(t, "some lanes of a are revoked", func() bool {
				a.Lock()
				defer a.Unlock()
				return len(a.Given)+len(a.Lost) > 0
			})
			once.Do(func() { close(given) })
			kafkatest.Until(t, "they share", func() bool { return all.Count("a") == 2 && all.Count("b") == 2 })
			a.Lock()
			defer a.Unlock()
			require.Empty(t, a.Lost)
		})
	}
}

// That relay gives them up, and rejoins when its network is back. Package sim checks the time, in virtual time.
func TestGroup_ReassignsTheLanesOfAnUnreachableRelay(t *testing.T) {
	t.Parallel()
	kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) {
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: p.Name, Table: "t", Lanes: 4}
		route := &kafkatest.Route{}
		a, b := kafkatest.NewKeeper(t, nil, "a"), kafkatest.NewKeeper(t, nil, "b")
		// They do not share their Owners, because both have the lanes until a notices that it was evicted.
		a.Owners, b.Owners = kafkatest.NewOwners(), all
		startIn(t, p, o, a, conn.Options{Dial: route.Dial})
		kafkatest.Until(t, "a has all", func() bool { return a.Owners.Count("a") == 4 })
		startIn(t, p, o, b, conn.Options{})
		kafkatest.Until(t, "they share", func() bool { return a.Owners.Count("a") == 2 && all.Count("b") == 2 })
		route.Drop(true)
		kafkatest.Until(t, "b has all", func() bool { return all.Count("b") == 4 })
		kafkatest.Until(t, "a knows", func() bool { return a.Owners.Count("a") == 0 })
		route.Drop(false)
		kafkatest.Until(t, "they share again", func() bool { return a.Owners.Count("a") == 2 && all.Count("b") == 2 })
	})
}

// Under the classic protocol the newer one replaces the older. Under KIP-848 it waits.
func TestGroup_OneOfTwoRelaysWithAnInstanceIDWorks(t *testing.T) {
	t.Parallel()
	kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) {
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: p.Name, Table: "t", Lanes: 2}
		a, b := kafkatest.NewKeeper(t, nil, "a"), kafkatest.NewKeeper(t, nil, "b")
		a.Owners, b.Owners = kafkatest.NewOwners(), all
		older := startIn(t, p, o, a, conn.Options{}, "group.instance.id", "one")
		kafkatest.Until(t, "the older has all", func() bool { return a.Owners.Count("a") == 2 })
		log := &kafkatest.Log{}
		newer := startIn(t, p, o, b, conn.Options{Logger: log.Logger()}, "group.instance.id", "one")
		if p.Consumer() {
			kafkatest.Until(t, "the newer says what it waits for", func() bool { return log.Has("another member has this relay's group.instance.id") })
			require.Zero(t, all.Count("b"))
			require.NoError(t, older.Stop(t))
			kafkatest.Until(t, "the newer has all", func() bool { return all.Count("b") == 2 })
			return
		}
		setup := older.Refusal(t)
		require.Equal(t, diagnosis.Conflict, setup.Kind)
		require.EqualError(t, setup, "kafka.group.instance.id one: another relay joined with the same id and replaced this one; give each relay a unique id; or run only one relay")
		kafkatest.Until(t, "the newer has all", func() bool { return all.Count("b") == 2 && newer.owns(0) })
	})
}

// This happens during a deployment that changes group.protocol.
func TestGroup_SharesLanesAcrossGroupProtocols(t *testing.T) {
	t.Parallel()
	seed := kafkatest.RealBroker(t)
	kafkatest.NeedConsumerProtocol(t, seed)
	for name, protocols := range map[string][2]string{"to consumer": {"classic", "consumer"}, "to classic": {"consumer", "classic"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			all := kafkatest.NewOwners()
			o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 4, Flows: 1}
			a := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{}, "group.protocol", protocols[0])
			kafkatest.Until(t, "a has all", func() bool { return all.Count("a") == 4 })
			b := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "b"), conn.Options{}, "group.protocol", protocols[1])
			kafkatest.Until(t, "they share", func() bool { return all.Count("a") == 2 && all.Count("b") == 2 })
			lanes, err := clustertest.Topic(t, clustertest.Access(t, kafkatest.Properties(seed)), o.Outbox).Status(t.Context())
			require.NoError(t, err)
			for _, l := range lanes {
				require.Contains(t, []string{"a", "b"}, l.Relay, "status shows who has lane %d", l.Lane)
			}
			mine := all.Lanes("b")
			kafkatest.Until(t, "the lane is owned", func() bool { return b.owns(mine[0]) })
			topic := kafkatest.NewTopic(t, seed, 1, nil)
			kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, openTx(t, seed, b, conn.Options{}), kafkatest.Row(topic, "k", "v", mine[0]))))
			require.NoError(t, a.Stop(t))
			kafkatest.Until(t, "b has all", func() bool { return all.Count("b") == 4 })
		})
	}
}

func TestGroup_StartsAfterTheControlTopicWasDeleted(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 3, Flows: 1}
		first := startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
		kafkatest.Until(t, "owned", func() bool { return all.Count("a") == 3 })
		answers, err := kafkatest.Admin(t, seed).DeleteTopics(t.Context(), first.Topic().Name)
		require.NoError(t, err)
		require.NoError(t, answers.Error())
		_ = first.Stop(t)
		startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "b"), conn.Options{})
		kafkatest.Until(t, "owned again", func() bool { return all.Count("b") == 3 })
	})
}

// Without members, a deleted topic cannot be hooks from one that never existed.
func TestDescribeLanes_ReportsAMissingControlTopic(t *testing.T) {
	t.Parallel()
	_, err := clustertest.Topic(t, clustertest.Access(t, kafkatest.Properties(kafkatest.Cluster(t).ListenAddrs()[0])), "shop").Status(t.Context())
	require.EqualError(t, err, "control topic shop.postrider does not exist: no relay has run this outbox with claim: lanes yet, or the topic was deleted; the first relay to start creates it")
}

func TestLead_RejectedRecordCommitsNothing(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		asLeader(t, seed, func(g *cluster.Group, term cdc.Term) {
			kafkatest.RequireCheckpoint(t, term, "")
			kafkatest.CommitThroughOutages(t, term, topic, 0)
			bad := kafkatest.Record(topic, "k1", "0")
			bad.Partition = new(int32(9))
			results, err := term.Commit(t.Context(), []event.Record{kafkatest.Record(topic, "k0", "1"), bad}, []byte("1"))
			require.NoError(t, err)
			require.Equal(t, event.ClassPermanent, results[1].Failure.Class)

			var parked []*kgo.Record // These bury the checkpoint.
			for range 1000 {
				parked = append(parked, &kgo.Record{Topic: g.Topic().Name, Key: []byte("0/0"), Value: progress.Encode(nil)})
			}
			written, err := g.Topic().Produce(t.Context(), parked...)
			require.NoError(t, err)
			require.NoError(t, written.FirstErr())
			kafkatest.RequireCheckpoint(t, term, "0")
			observed, err := clustertest.Topic(t, clustertest.Access(t, kafkatest.Properties(seed)), g.Topic().Outbox).ReadCheckpoint(t.Context())
			require.NoError(t, err)
			require.Equal(t, "0", string(observed))
		})
		kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 1)
	})
}

// asLeader runs f in the first term of a new group.
func asLeader(t *testing.T, seed string, f func(g *cluster.Group, term cdc.Term)) {
	r := newLanes(t, seed, 2)
	require.NoError(t, r.Lead(t.Context(), openTx(t, seed, r, conn.Options{}).Transactions, func() {}, func(_ context.Context, term cdc.Term) error {
		f(r.Group, term)
		return nil
	}))
}
