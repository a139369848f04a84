package lanes

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/task"
)

// Heartbeat is how soon a relay learns of a rebalance. Among many outboxes it is four times as long.
const Heartbeat = 400 * time.Millisecond

func (g *Group) memberOptions() []kgo.Opt {
	c, name, timeout := g.topic.Conn, g.topic.Name, g.topic.SessionTimeout
	opts := []kgo.Opt{
		kgo.SeedBrokers(slices.Concat(c.Config.Seeds, c.Network.Seeds())...), // The client may outlive every broker that is known now.
		kgo.ClientID(g.topic.Run),
		kgo.ConsumerGroup(name),
		kgo.ConsumeTopics(name),
		kgo.Balancers(balancer{kgo.CooperativeStickyBalancer(), g}),
		kgo.DisableAutoCommit(),
		kgo.SessionTimeout(timeout),
		kgo.RebalanceTimeout(g.keeper.drainTimeout + 10*time.Second),
		kgo.HeartbeatInterval(min(c.Options.Shared.Interval(Heartbeat), timeout/4)),
		// An unresponsive coordinator must be noticed before the session expires.
		kgo.RequestTimeoutOverhead(timeout/4 + min(c.Stretch(0), timeout/2)),
		kgo.OnPartitionsAssigned(func(_ context.Context, client *kgo.Client, m map[string][]int32) { g.onAssigned(client, m[name]) }),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, m map[string][]int32) { g.onRevoked(ctx, client, m[name]) }),
		kgo.OnPartitionsLost(func(context.Context, *kgo.Client, map[string][]int32) { g.keeper.lose(g.Ownership.evict()) }),
		kgo.WithHooks(&sessionErrors{group: g}),
	}
	if c.Config.ConsumerProtocol {
		// With any other balancer, the library silently uses the classic protocol.
		opts = append(opts, kgo.ServerSideBalancer(), kgo.Balancers(kgo.StickyBalancer()))
	}
	if c.Config.InstanceID != "" {
		opts = append(opts, kgo.InstanceID(c.Config.InstanceID))
	}
	return opts
}

func (g *Group) onAssigned(s session, lanes []int32) {
	g.onAccepted()
	if len(lanes) > 0 {
		g.topic.ForgetFenced()
	}
	g.keeper.lose(g.Ownership.assign(s, lanes))
	task.Signal(g.assigned)
}

// onRevoked hands lanes over in good order. The group assigns them to another relay only once it has returned, and
// heartbeats continue meanwhile.
func (g *Group) onRevoked(ctx context.Context, s session, lanes []int32) {
	lost, drain := g.Ownership.revoke(s, lanes)
	g.keeper.lose(lost)
	ctx, cancel := context.WithTimeout(ctx, g.keeper.drainTimeout)
	defer cancel()
	if len(drain) > 0 {
		g.refreshLows(drain)
		g.keeper.drain(ctx, drain)
		g.unmarked.trySave(ctx, drain)
		g.committer.commitChanged(ctx, drain)
		g.Ownership.release(drain)
	}
	// With at-least-once delivery, a lane that is still being taken over may already have events in flight.
	g.Ownership.awaitTakeover(ctx, lanes)
}

// sessionErrors handles the errors that no callback reports. Only the client's management goroutine uses it.
type sessionErrors struct {
	group       *Group
	first, last time.Time // of the current series of errors without a known remedy
}

// OnGroupManageError ends Run if waiting would not resolve the error.
func (s *sessionErrors) OnGroupManageError(err error) {
	g, cfg := s.group, &s.group.topic.Conn.Config
	if errors.Is(err, kerr.UnreleasedInstanceID) {
		g.log.Warn("another member has this relay's group.instance.id; waiting until it stops or its session expires", "instance", cfg.InstanceID)
		return
	}
	broker, ok := errors.AsType[*kerr.Error](err)
	if !ok || broker.Retriable || slices.Contains(rejoinErrors, broker) {
		g.log.Debug("restarting the group session", "error", err)
		return
	}
	if g.waitsOut(broker) { // The client rejoins with backoff.
		return
	}
	if refusal := g.topic.Explain(broker); refusal.Fix == nil && s.tolerate(time.Now()) {
		g.log.Warn("the group coordinator rejected this relay; rejoining", "error", refusal)
	} else {
		g.fail(refusal)
	}
}

var rejoinErrors = []*kerr.Error{kerr.UnknownMemberID, kerr.IllegalGeneration, kerr.RebalanceInProgress, kerr.FencedMemberEpoch, kerr.StaleMemberEpoch}

// tolerate reports whether an error without a known remedy may still be temporary. The coordinator and the client can
// disagree about a member's state until it rejoins, and a broker whose authentication backend is down refuses everyone.
// Every relay of the group may meet the same error, so they exit only if it recurs for a minute.
func (s *sessionErrors) tolerate(now time.Time) bool {
	if now.Sub(s.last) > 10*time.Second {
		s.first = now
	}
	s.last = now
	return now.Sub(s.first) < time.Minute
}

// leave ends the membership. A rebalance can keep the client waiting indefinitely. Its connections are then closed, and the
// shared client informs the coordinator.
func (g *Group) leave(ctx context.Context, client *kgo.Client, disconnect func()) {
	ctx = context.WithoutCancel(ctx)
	limited, cancel := context.WithTimeout(ctx, g.topic.Conn.Stretch(2*time.Second))
	defer cancel()
	if client.LeaveGroupContext(limited) != nil {
		id, _ := client.GroupMetadata()
		disconnect()
		g.sendLeave(ctx, id)
	}
	g.announceReturn(limited)
	client.Close()
}

// sendLeave spares the other relays the wait for this one's session to expire. Static members do not leave, and KIP-848
// has another request for it.
func (g *Group) sendLeave(ctx context.Context, id string) {
	c := g.topic.Conn
	if id == "" || c.Config.InstanceID != "" || c.Config.ConsumerProtocol {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, c.Stretch(time.Second))
	defer cancel()
	member := kmsg.NewLeaveGroupRequestMember()
	member.MemberID = id
	req := kmsg.NewPtrLeaveGroupRequest()
	req.Group, req.MemberID, req.Members = g.topic.Name, id, append(req.Members, member)
	if _, err := req.RequestWith(ctx, c.Client()); err != nil {
		g.log.Debug("cannot notify the group that this relay is leaving", "error", err)
	}
}

// announceReturn lets a static member under KIP-848 rejoin before its session has expired. The library sends this request
// without the instance id, which brokers reject.
func (g *Group) announceReturn(ctx context.Context) {
	c, id := g.topic.Conn, g.Ownership.lastMember().ID
	if !c.Config.ConsumerProtocol || c.Config.InstanceID == "" || id == "" {
		return
	}
	const leavingStatic = -2
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = g.topic.Name, id, &c.Config.InstanceID, leavingStatic
	if _, err := req.RequestWith(ctx, c.Client()); err != nil {
		g.log.Debug("cannot notify the group of the shutdown", "error", err)
	}
}
