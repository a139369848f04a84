package relay

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
)

// spread says which flow sends a lane's events. While few come, the first flow sends them all: a broker works as long on
// a transaction of one event as on one of fifty, so one stream of transactions is half the load of two, and each is
// through sooner. Under load every lane has a flow of its own number.
//
// A lane changes its flow only when nothing of it is read and not settled, so each key keeps its order on the way and
// in the marks. It belongs to the goroutine that reads.
type spread struct {
	gate  *gate.Gate
	flows int32
	from  int        // events that wait for a flow
	wait  func() int // how many wait, for the flow that has most
	of    []int32    // flow by lane
	until time.Time  // all flows are used up to then
	tried time.Time  // when reading last paused for lanes that were on the wrong flow
}

const (
	// calm is how long there must have been little to do before one flow sends all.
	calm = time.Second
	// landing bounds the pause in which lanes come to rest that others are to help with, and landingEvery its repetition.
	landing      = 100 * time.Millisecond
	landingEvery = 5 * time.Second
)

// SpreadFrom is what Options.SpreadFrom is in postrider run: about what one flow sends at once at 20,000 events a second.
const SpreadFrom = 256

func newSpread(o Options, g *gate.Gate, wait func() int) *spread {
	return &spread{gate: g, flows: int32(len(o.Flows)), from: o.SpreadFrom, wait: wait, of: make([]int32, o.LaneCount)}
}

// flow is the event's. Without lanes the event was given one when it was read.
func (s *spread) flow(e *Event) int32 {
	if len(s.of) == 0 {
		return e.order.Lane % s.flows
	}
	return s.of[e.order.Lane]
}

// home is the flow that a lane should have.
func (s *spread) home(lane int, now time.Time) int32 {
	if now.After(s.until) {
		return 0
	}
	return int32(lane) % s.flows
}

// assign gives each lane of which nothing is under way the flow that it should have. It comes between a read, which may
// have left more, and the moment at which what was read counts as under way.
func (s *spread) assign(more bool, now time.Time) {
	if s.flows == 1 {
		return
	}
	if more || s.wait() >= s.from {
		s.until = now.Add(calm)
	}
	s.gate.EachIdleLane(func(lane int) { s.of[lane] = s.home(lane, now) })
}

// land pauses reading, briefly and seldom, when lanes that are never at rest have to share one flow under load.
func (s *spread) land(ctx context.Context) {
	now := time.Now()
	if s.flows == 1 || !now.Before(s.until) || now.Sub(s.tried) < landingEvery {
		return
	}
	var astray []int32
	for lane, flow := range s.of {
		if flow != s.home(lane, now) {
			astray = append(astray, int32(lane))
		}
	}
	if len(astray) == 0 {
		return
	}
	s.tried = now
	within, cancel := context.WithTimeout(ctx, landing)
	defer cancel()
	_ = s.gate.WaitForLanes(within, astray) // those that are at rest by then change their flow
}
