package lanes

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// An evicted member that rejoins under a new id claims no lanes.
// It could otherwise be given lanes in which their owner is still sending.
func TestMember_ClaimsOnlyItsAssignedLanes(t *testing.T) {
	t.Parallel()
	c := kafkatest.Cluster(t)
	all := kafkatest.NewOwners()
	o := control.Options{Outbox: "x", Table: "t", Lanes: 4}
	a := startGroup(t, c.ListenAddrs()[0], o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
	kafkatest.Until(t, "a has all", func() bool { return all.Count("a") == 4 && a.owns(3) })
	was := a.membership()

	var mu sync.Mutex
	claimed := map[string][]kmsg.ConsumerMemberMetadata{} // by member
	c.ControlKey(int16(kmsg.JoinGroup), func(kreq kmsg.Request) (kmsg.Response, error, bool) {
		c.KeepControl()
		req := kreq.(*kmsg.JoinGroupRequest)
		var meta kmsg.ConsumerMemberMetadata
		if err := meta.ReadFrom(req.Protocols[0].Metadata); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		claimed[req.MemberID] = append(claimed[req.MemberID], meta)
		if req.MemberID != was.ID {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.JoinGroupResponse)
		resp.ErrorCode = kerr.UnknownMemberID.Code
		return resp, nil, true
	})
	startGroup(t, c.ListenAddrs()[0], o, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "b"), conn.Options{})
	kafkatest.Until(t, "a is another member", func() bool { return a.membership().ID != was.ID && a.membership().ID != "" })

	mu.Lock()
	defer mu.Unlock()
	require.NotEmpty(t, claimed[was.ID])
	require.Len(t, claimed[was.ID][0].OwnedPartitions, 1)
	require.Equal(t, []int32{0, 1, 2, 3}, claimed[was.ID][0].OwnedPartitions[0].Partitions)
	require.Equal(t, was.Generation, claimed[was.ID][0].Generation)
	came := false
	for member, joins := range claimed {
		if member != was.ID && strings.HasPrefix(member, a.topic.Run) {
			came = true
			require.Empty(t, joins[0].OwnedPartitions, "of %s, which was %s", member, was.ID)
		}
	}
	require.True(t, came)
	for _, join := range claimed[""] {
		require.Empty(t, join.OwnedPartitions)
	}
}

// A JoinGroup request arrives so late that the client rejoins under a new id. Its lanes have had
// another owner meanwhile, and nothing that it sends may commit in the lanes that the other one has.
func TestMember_TakesLanesOverAgainAfterAnUnnoticedEviction(t *testing.T) {
	t.Parallel()
	seed := kafkatest.RealBroker(t)
	o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 4, Flows: 1, SessionTimeout: 6 * time.Second}
	topic := kafkatest.NewTopic(t, seed, 4, nil)
	a, b := kafkatest.NewKeeper(t, nil, "a"), kafkatest.NewKeeper(t, nil, "b")
	a.Owners, b.Owners = kafkatest.NewOwners(), kafkatest.NewOwners()
	slow := &slowJoin{}
	start := func(k *kafkatest.Keeper, opts conn.Options) *running {
		o.Relay = k.Name
		g := newGroup(t, seed, o, opts)
		g.keeper.drainTimeout = time.Second // The rebalance timeout follows from it.
		return &running{g, kafkatest.Join(t, g.Run, k)}
	}
	first := start(a, conn.Options{Dial: slow.dial})
	kafkatest.Until(t, "a has all", func() bool { return a.Owners.Count("a") == 4 && first.owns(3) })
	sink := openTx(t, seed, first, conn.Options{})
	slow.join.Store(int64(9 * time.Second))
	slow.sync.Store(int64(1200 * time.Millisecond)) // By then the group has rebalanced once more.
	second := start(b, conn.Options{})
	kafkatest.Until(t, "b has all", func() bool { return b.Owners.Count("b") == 4 && second.owns(3) })
	slow.join.Store(0)
	writes := 0
	kafkatest.Until(t, "they share", func() bool {
		for lane := range int32(4) {
			theirs := second.Ownership.Owns(lane)
			r := kafkatest.SendNow(t, sink, kafkatest.Row(topic, fmt.Sprint(lane), "v", lane))[0]
			if r.Marked != nil {
				r.Marked()
			}
			writes++
			require.False(t, r.Failure == nil && theirs && second.Ownership.Owns(lane), "a sends in lane %d, which b has", lane)
		}
		return a.Owners.Count("a") == 2 && b.Owners.Count("b") == 2
	})
	t.Log(writes, "writes were tried meanwhile")
	a.Lock()
	defer a.Unlock()
	times := map[int32]int{}
	for _, l := range a.Taken {
		times[l.Lane]++
	}
	for _, lane := range a.Owners.Lanes("a") {
		require.GreaterOrEqual(t, times[lane], 2, "lane %d was another's in between", lane) // A retried takeover adds to the count.
	}
}

// slowJoin is a network that delays JoinGroup and SyncGroup requests by so many nanoseconds.
type slowJoin struct{ join, sync atomic.Int64 }

type slowJoinConn struct {
	net.Conn
	s  *slowJoin
	mu sync.Mutex // held while a request is delayed
}

func (s *slowJoin) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	return &slowJoinConn{Conn: c, s: s}, err
}

// Write returns at once. Later requests on the connection wait behind a delayed one.
func (c *slowJoinConn) Write(b []byte) (int, error) {
	delay := int64(0)
	if len(b) > 6 {
		switch kmsg.Key(binary.BigEndian.Uint16(b[4:6])) {
		case kmsg.JoinGroup:
			delay = c.s.join.Load()
		case kmsg.SyncGroup:
			delay = c.s.sync.Load()
		}
	}
	c.mu.Lock()
	if delay == 0 {
		defer c.mu.Unlock()
		return c.Conn.Write(b)
	}
	later := slices.Clone(b)
	time.AfterFunc(time.Duration(delay), func() {
		defer c.mu.Unlock()
		_, _ = c.Conn.Write(later)
	})
	return len(b), nil
}

// The other member's lanes do not move, and the new run learns which rows the old one had not marked.
func TestMember_StaticRestartKeepsItsLanes(t *testing.T) {
	t.Parallel()
	kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) {
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: p.Name, Table: "t", Lanes: 6, Flows: 1}
		topic := kafkatest.NewTopic(t, p.Seed, 1, nil)
		first := startIn(t, p, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{}, "group.instance.id", "one")
		b := kafkatest.NewKeeper(t, all, "b")
		startIn(t, p, o, b, conn.Options{}, "group.instance.id", "two")
		kafkatest.Until(t, "they share", func() bool { return all.Count("a") == 3 && all.Count("b") == 3 })
		lanes := all.Lanes("a")
		kafkatest.Until(t, "the lane is owned", func() bool { return first.owns(lanes[0]) })
		kafkatest.RequireAcked(t, kafkatest.SendNow(t, openTx(t, p.Seed, first, conn.Options{}), kafkatest.Row(topic, "k", "not marked", lanes[0])))
		was, err := first.topic.FetchOffsets(t.Context(), lanes[:1], false)
		require.NoError(t, err)
		before := b.Calls()
		require.NoError(t, first.Stop(t))
		require.Zero(t, all.Count("a"))
		again := kafkatest.NewKeeper(t, all, "a")
		second := startIn(t, p, o, again, conn.Options{}, "group.instance.id", "one")
		kafkatest.Until(t, "it has its lanes", func() bool { return all.Count("a") == 3 })
		require.Equal(t, lanes, all.Lanes("a"))
		require.Equal(t, before, b.Calls(), "the other's lanes stay where they are")
		kafkatest.Until(t, "the lane is owned", func() bool { return second.owns(lanes[0]) })
		present, err := second.topic.Members(t.Context())
		require.NoError(t, err)
		var now []control.Offset
		kafkatest.Until(t, "the offset names the new run", func() bool {
			now, err = second.topic.FetchOffsets(t.Context(), lanes[:1], true)
			return err == nil && now[0].Metadata.Run == second.topic.Run
		})
		require.True(t, present.Has(now[0].Metadata), "the new run must not be fenced: %+v in %+v", now[0].Metadata, present)
		require.False(t, present.Has(was[0].Metadata), "the previous run must be fenced")
		again.Lock()
		defer again.Unlock()
		for _, l := range again.Taken {
			if l.Lane == lanes[0] {
				require.Len(t, l.Sent, 1)
			}
		}
	})
}

// The client resolves these errors itself, by rejoining.
func TestSessionErrors_StaleMembershipIsNotFatal(t *testing.T) {
	t.Parallel()
	for _, err := range []error{kerr.FencedMemberEpoch, kerr.StaleMemberEpoch, kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress} {
		g := offlineGroup(settings.Config{}, discard)
		(&sessionErrors{group: g}).OnGroupManageError(fmt.Errorf("manage: %w", err))
		require.Empty(t, g.fatal, err)
	}
	g := offlineGroup(settings.Config{}, discard)
	(&sessionErrors{group: g}).OnGroupManageError(errors.New("a connection broke"))
	require.Empty(t, g.fatal)
}

// An error that an operator must fix is fatal at once.
func TestSessionErrors_AreFatalAfterAMinute(t *testing.T) {
	t.Parallel()
	for _, err := range []error{kerr.InvalidRequest, kerr.UnknownServerError, kerr.SaslAuthenticationFailed} {
		synctest.Test(t, func(t *testing.T) {
			g := offlineGroup(settings.Config{}, discard)
			hook := &sessionErrors{group: g}
			refuse := func() { hook.OnGroupManageError(fmt.Errorf("manage: %w", err)) }
			for range 10 {
				refuse()
				time.Sleep(20 * time.Second)
			}
			for range 12 {
				refuse()
				require.Empty(t, g.fatal, "the earlier errors were too far apart to count")
				time.Sleep(5 * time.Second)
			}
			refuse()
			require.ErrorIs(t, <-g.fatal, err)
		})
	}
	g := offlineGroup(settings.Config{}, discard)
	(&sessionErrors{group: g}).OnGroupManageError(fmt.Errorf("manage: %w", kerr.GroupAuthorizationFailed))
	require.ErrorIs(t, <-g.fatal, kerr.GroupAuthorizationFailed)
}

func TestSessionErrors_AMemberWaitsOutLostAccess(t *testing.T) {
	t.Parallel()
	for _, err := range []error{kerr.SaslAuthenticationFailed, kerr.GroupAuthorizationFailed, kerr.TopicAuthorizationFailed} {
		synctest.Test(t, func(t *testing.T) {
			g := offlineGroup(settings.Config{}, discard)
			g.onAccepted()
			hook := &sessionErrors{group: g}
			for range time.Hour / time.Second {
				hook.OnGroupManageError(err)
				time.Sleep(time.Second)
			}
			require.Empty(t, g.fatal)
			require.NotEmpty(t, g.Trouble())
			g.onAccepted()
			require.Empty(t, g.Trouble())
			hook.OnGroupManageError(kerr.FencedInstanceID)
			require.Len(t, g.fatal, 1, "other refusals still end the run")
		})
	}
}

func TestMember_RejoinsAfterACoordinatorError(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	all := kafkatest.NewOwners()
	a := startGroup(t, k.ListenAddrs()[0], control.Options{Outbox: "x", Table: "t", Lanes: 2, Flows: 1}, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
	kafkatest.Until(t, "a has all", func() bool { return a.owns(0) && a.owns(1) })
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Heartbeat}, Err: kerr.UnknownServerError, Count: 1})
	kafkatest.Until(t, "the lanes are lost", func() bool { a.Keeper.Lock(); defer a.Keeper.Unlock(); return len(a.Keeper.Lost) == 2 })
	require.NoError(t, a.RefusedOr(t, func() bool { return a.owns(0) && a.owns(1) }))
}
