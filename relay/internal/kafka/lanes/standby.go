package lanes

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// Standbys lets only as many relays hold lanes as are useful. Under KIP-848 all of them do, because the brokers assign the lanes.
type Standbys struct {
	MinActive int          // It is at least 1.
	Woken     *atomic.Bool // It says that the application calls Wake, and may be nil.

	FailingAfter time.Duration     // A relay offers its lanes once its own work has failed for this long.
	LogReader    *attempts.Counter // It counts the work beside the engine's in log-only mode, and may be nil.
}

// repeatOffer spaces the rebalances of a failing relay whose lanes nobody takes. Each makes a running takeover start again.
const repeatOffer = time.Minute

// standby keeps this relay's offer current, and asks for a rebalance when that should move lanes.
type standby struct {
	Standbys
	group     *Group
	takeovers attempts.Counter
	failing   atomic.Bool
	declines  atomic.Bool           // See Group.DeclineLanes.
	wanted    atomic.Int64          // It is scaler.wanted.
	offered   atomic.Pointer[offer] // The latest that the leader was sent.
}

// DeclineLanes keeps this relay from taking lanes away from one that works. It still gets those that nobody else can serve.
func (g *Group) DeclineLanes(decline bool) { g.standby.declines.Store(decline) }

// offer is called for each join.
func (s *standby) offer() offer {
	o := s.current()
	s.offered.Store(&o)
	return o
}

func (s *standby) current() offer {
	assigned, _, _ := s.group.Ownership.assignment()
	return offer{
		active: max(s.MinActive, int(s.wanted.Load())), unable: s.databaseDown() || s.failing.Load() || s.declines.Load() && len(assigned) == 0,
		woken: s.Woken != nil && s.Woken.Load(), manyOutboxes: s.group.topic.Conn.Options.Shared != nil,
	}
}

// run follows the load, the database and the relay's failures until ctx ends.
func (s *standby) run(ctx context.Context, rebalance func()) {
	topic := s.group.topic
	if topic.Conn.Config.ConsumerProtocol {
		return
	}
	defer s.wanted.Store(0)
	scale := scaler{least: s.MinActive}
	census := func() (members, active int) {
		members, active = s.census(ctx)
		return min(members, int(topic.Lanes)), active // More relays than lanes cannot help.
	}
	work := attempts.Watch{Limit: cmp.Or(s.FailingAfter, 30*time.Second)}
	for askAt := time.Now().Add(topic.SessionTimeout); task.Sleep(ctx, topic.Conn.Options.Shared.Interval(time.Second)); {
		now := load{at: time.Now(), lanes: len(s.group.Ownership.inPhase(owned))}
		now.marked, now.caughtUp = s.group.keeper.Load()
		scale.observe(now, census)
		s.wanted.Store(int64(scale.wanted()))

		assigned, _, isMember := s.group.Ownership.assignment()
		beganFailing := s.checkWork(&work, now, len(assigned) > 0)
		current, offered := s.current(), s.offered.Load()
		if !current.unable || len(assigned) == 0 {
			askAt = now.at.Add(topic.SessionTimeout)
		}
		switch {
		case !isMember || offered == nil:
		case current.active != offered.active:
			s.group.log.Info("changing the number of relays that hold lanes", "from", offered.active, "to", current.active)
			rebalance()
		case len(assigned) == 0 && current.mayGainLanes(*offered), beganFailing && s.hasStandby(ctx):
			rebalance()
		case now.at.After(askAt):
			// Whether the lanes move depends on the offers of the others. Those may change, so the question is repeated.
			if askAt = now.at.Add(topic.SessionTimeout); s.failing.Load() {
				askAt = now.at.Add(repeatOffer)
			}
			if members, _ := s.census(ctx); members > 1 {
				rebalance()
			}
		}
	}
}

// mayGainLanes reports whether a standby has a better claim than it had when it last joined.
func (o offer) mayGainLanes(last offer) bool {
	return o.woken && !last.woken && !o.manyOutboxes || o.active > 1 && last.unable && !o.unable
}

// checkWork updates s.failing, and reports whether it has become true.
func (s *standby) checkWork(work *attempts.Watch, now load, hasLanes bool) (began bool) {
	if now.lanes > 0 {
		s.takeovers.Succeeded(attempts.Takeover)
	}
	// A lost database is offered for as long as it lasts. It must not count against the relay afterwards.
	what := work.Observe(now.at, attempts.Sum(s.group.keeper.Attempts(), s.LogReader, &s.takeovers), hasLanes && !s.databaseDown())
	// Without transactions, the next owner would publish unsettled events again.
	failing := what != "" && (s.failing.Load() || s.group.topic.Flows > 0 || !s.group.keeper.HasUnsettled())
	switch was := s.failing.Swap(failing); {
	case failing && !was:
		s.group.log.Warn("this relay keeps failing; offering its lanes to any other relay", "work", what)
		return true
	case was && !failing:
		s.group.log.Info("no longer offering lanes to other relays")
	}
	return false
}

func (s *standby) databaseDown() bool {
	origin := s.group.guard.Current().Origin
	return origin != nil && origin.Down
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
