package lanes

import "time"

const (
	// backlogWindow is how long a backlog must last before a relay asks for help, and how long it then measures the effect.
	backlogWindow = 10 * time.Second
	// usefulGain is the speed-up for which helpers are kept. They bring none if the database or the broker is the limit.
	usefulGain = 1.2
	// retryHelpAfter follows help that was not useful.
	retryHelpAfter = 5 * time.Minute
	// calmWindow is how long fewer relays must have been ample before helpers are released.
	calmWindow = time.Minute
)

// load is a reading of a relay's counters.
type load struct {
	at       time.Time
	lanes    int    // It owns this many.
	marked   uint64 // Events so far.
	caughtUp uint64 // Reads so far that left no backlog.
}

// laneRate returns the events per second and lane since an earlier reading. Lanes have equal shares of the keys, so this is
// proportional to the rate of the whole group.
func (l load) laneRate(from load) float64 {
	return float64(l.marked-from.marked) / l.at.Sub(from.at).Seconds() / float64(l.lanes)
}

// scaler decides how many relays this one wants to hold lanes. Each of them makes the database read every row, so it finds out
// by trial whether more are faster: it doubles their number during a backlog, and goes back unless that has helped. It does
// no I/O.
type scaler struct {
	least   int
	steps   []scaleStep // The last is in effect.
	retryAt time.Time

	backlogFrom, calmFrom load
}

// scaleStep is one request for help.
type scaleStep struct {
	relays   int
	before   float64 // The lane rate during the backlog without this help.
	measured bool    // The help has proved useful.
}

func (s *scaler) wanted() int {
	if n := len(s.steps); n > 0 {
		return s.steps[n-1].relays
	}
	return s.least
}

// observe takes a reading. census returns how many members could hold lanes, and how many do.
func (s *scaler) observe(now load, census func() (members, active int)) {
	switch {
	case now.lanes == 0:
		s.steps = nil
		s.restart(now)
	case now.lanes != s.backlogFrom.lanes:
		s.restart(now)
	case now.caughtUp != s.backlogFrom.caughtUp:
		s.backlogFrom = now
		if now.at.Sub(s.calmFrom.at) >= calmWindow {
			s.afterCalm(now.laneRate(s.calmFrom))
			s.restart(now)
		}
	case now.at.Sub(s.backlogFrom.at) >= backlogWindow:
		s.afterBacklog(now.at, now.laneRate(s.backlogFrom), census)
		s.restart(now)
	}
}

func (s *scaler) restart(now load) { s.backlogFrom, s.calmFrom = now, now }

// afterCalm releases the latest helpers if the others would be idle half of the time without them.
func (s *scaler) afterCalm(rate float64) {
	if last := len(s.steps) - 1; last >= 0 && rate < s.steps[last].before/2 {
		s.steps = s.steps[:last]
	}
}

func (s *scaler) afterBacklog(now time.Time, rate float64, census func() (members, active int)) {
	if rate == 0 { // An outage says nothing about capacity.
		return
	}
	if last := len(s.steps) - 1; last >= 0 && !s.steps[last].measured {
		if rate < usefulGain*s.steps[last].before {
			s.steps, s.retryAt = s.steps[:last], now.Add(retryHelpAfter)
			return
		}
		s.steps[last].measured = true
	}
	if now.Before(s.retryAt) {
		return
	}
	// With more active relays than this one wants, it is a helper, and leaves the decisions to the relay that has asked.
	if members, active := census(); active > 0 && active < members && active <= s.wanted() {
		s.steps = append(s.steps, scaleStep{relays: min(2*active, members), before: rate})
	}
}
