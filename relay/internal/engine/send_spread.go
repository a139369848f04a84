package engine

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
)

// spread assigns lanes to flows. At low rates the first flow sends everything: a transaction of one event costs a
// broker as much as one of fifty, so one stream of transactions is half the load of two, and each commits sooner. Under
// load the lanes are spread over all flows.
//
// A lane changes flow only when it has nothing in flight, so each key keeps its order in Kafka and in the marks. Only
// the reader's goroutine uses a spread.
type spread struct {
	gate      *gate.Gate
	flows     int32
	threshold int        // The queue length from which all flows are used.
	queued    func() int // It returns the length of the longest queue.
	flowOf    []int32    // By lane.
	busyUntil time.Time  // All flows are used until then.
	drainedAt time.Time  // When reading last paused for lanes on the wrong flow.
}

const (
	// calmPeriod is how long the load must stay low before one flow sends everything again.
	calmPeriod = time.Second
	// drainPause bounds the pause in which misplaced lanes drain, and drainEvery bounds how often it happens.
	drainPause = 100 * time.Millisecond
	drainEvery = 5 * time.Second
)

// SpreadFrom is the value of Options.SpreadFrom in postrider run. It is about one flow's batch at 20,000 events a
// second.
const SpreadFrom = 256

func newSpread(o Options, g *gate.Gate, queued func() int) *spread {
	return &spread{
		gate: g, flows: int32(len(o.Flows)), threshold: o.SpreadFrom,
		queued: queued, flowOf: make([]int32, o.LaneCount),
	}
}

// flow returns the event's flow. Without lanes, it was chosen when the event was read.
func (s *spread) flow(e *tracked) int32 {
	if len(s.flowOf) == 0 {
		return e.order.Lane % s.flows
	}
	return s.flowOf[e.order.Lane]
}

// preferredFlow returns the flow that a lane should use at the current load.
func (s *spread) preferredFlow(lane int, now time.Time) int32 {
	if now.After(s.busyUntil) {
		return 0
	}
	return int32(lane) % s.flows
}

// assign moves each idle lane to its preferred flow. Call it after a read and before its events are admitted to the
// gate. more says that the read left a backlog, and read is the number of its events.
func (s *spread) assign(more bool, read int, now time.Time) {
	if s.flows == 1 {
		return
	}
	if more || s.queued()+read >= s.threshold {
		s.busyUntil = now.Add(calmPeriod)
	}
	s.gate.EachIdleLane(func(lane int) { s.flowOf[lane] = s.preferredFlow(lane, now) })
}

// drainMisplaced pauses reading, briefly and rarely, so that lanes that are never idle under load can change flow.
func (s *spread) drainMisplaced(ctx context.Context) {
	now := time.Now()
	if s.flows == 1 || !now.Before(s.busyUntil) || now.Sub(s.drainedAt) < drainEvery {
		return
	}
	var misplaced []int32
	for lane, flow := range s.flowOf {
		if flow != s.preferredFlow(lane, now) {
			misplaced = append(misplaced, int32(lane))
		}
	}
	if len(misplaced) == 0 {
		return
	}
	s.drainedAt = now
	within, cancel := context.WithTimeout(ctx, drainPause)
	defer cancel()
	_ = s.gate.WaitForLanes(within, misplaced) // The lanes that are idle by then change their flow.
}
