package lanes

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/share"
)

// Standbys lets only as many relays hold lanes as are useful. With the zero value, all of them do. So they do under KIP-848,
// where the brokers assign the lanes.
type Standbys struct {
	MinActive int
	Woken     *atomic.Bool // It says that the application calls Wake, and may be nil.
}

// loadSource is a relay.LaneKeeper that reports the counters of a load.
type loadSource interface {
	Load() (marked, caughtUp uint64)
}

// standby keeps this relay's offer current, and asks for a rebalance when that should move lanes.
type standby struct {
	Standbys
	group        *Group
	source       loadSource // It is nil if the engine has no counters.
	manyOutboxes bool
	wanted       atomic.Int64          // It is scaler.wanted.
	offered      atomic.Pointer[offer] // The latest that the leader was sent.
}

// offer is called for each join.
func (s *standby) offer() offer {
	o := s.current()
	s.offered.Store(&o)
	return o
}

func (s *standby) current() offer {
	if s.MinActive == 0 {
		return offer{}
	}
	origin := s.group.guard.Current().Origin
	return offer{
		active: max(s.MinActive, int(s.wanted.Load())), databaseDown: origin != nil && origin.Down,
		woken: s.Woken != nil && s.Woken.Load(), manyOutboxes: s.manyOutboxes,
	}
}

// run follows the load and the database until ctx ends.
func (s *standby) run(ctx context.Context, rebalance func()) {
	topic := s.group.topic
	if s.MinActive == 0 || s.source == nil || topic.Conn.Config.ConsumerProtocol {
		return
	}
	defer s.wanted.Store(0)
	scale := scaler{least: s.MinActive}
	census := func() (members, active int) {
		members, active = s.census(ctx)
		return min(members, int(topic.Lanes)), active // More relays than lanes cannot help.
	}
	for patientUntil := time.Now().Add(topic.SessionTimeout); conn.Sleep(ctx, share.Interval(ctx, time.Second)) == nil; {
		now := load{at: time.Now(), lanes: len(s.group.Ownership.inPhase(owned))}
		now.marked, now.caughtUp = s.source.Load()
		scale.observe(now, census)
		s.wanted.Store(int64(scale.wanted()))

		current, offered := s.current(), s.offered.Load()
		assigned, _, isMember := s.group.Ownership.assignment()
		// The lanes should move if their owner has lost the database.
		if !current.databaseDown || len(assigned) == 0 {
			patientUntil = now.at.Add(topic.SessionTimeout)
		}
		switch {
		case !isMember || offered == nil:
		case current.active != offered.active:
			s.group.log.Info("changing the number of relays that hold lanes", "from", offered.active, "to", current.active)
			rebalance()
		case len(assigned) == 0 && current.woken && !offered.woken && !s.manyOutboxes:
			rebalance()
		case now.at.After(patientUntil):
			// Whether they do depends on the offers of the others. Those may change, so the question is repeated.
			if patientUntil = now.at.Add(topic.SessionTimeout); s.hasStandby(ctx) {
				rebalance()
			}
		}
	}
}

func (s *standby) hasStandby(ctx context.Context) bool {
	members, active := s.census(ctx)
	return active < members
}

// census counts the members, and those that hold lanes. It returns zeros if the coordinator does not answer.
func (s *standby) census(ctx context.Context) (members, active int) {
	topic := s.group.topic
	ctx, cancel := context.WithTimeout(ctx, topic.Conn.Stretch(2*time.Second))
	defer cancel()
	all, _ := topic.Members(ctx)
	for _, m := range all {
		if len(m.Lanes) > 0 {
			active++
		}
	}
	return len(all), active
}
