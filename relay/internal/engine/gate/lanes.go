package gate

import (
	"context"
	"maps"
	"slices"
)

// laneState counts the events in flight by lane. It is part of the gate, under the same lock, because the keys of a
// revoked lane must be forgotten in the same step in which its last event leaves.
type laneState struct {
	inFlight []int
	lateRows map[RowID]struct{} // Rows in flight whose result is overdue.
	late     map[int32]int      // The number of lateRows in each lane.
	revoked  map[int32]bool     // Revoked lanes that still have events in flight.
	drained  chan struct{}      // It is closed and replaced whenever a lane becomes idle.
}

func newLaneState(lanes int32) laneState {
	return laneState{
		inFlight: make([]int, lanes),
		lateRows: map[RowID]struct{}{},
		late:     map[int32]int{},
		revoked:  map[int32]bool{},
		drained:  make(chan struct{}),
	}
}

// WaitForLanes waits until the lanes have no event in flight, or until ctx ends.
func (g *Gate) WaitForLanes(ctx context.Context, lanes []int32) error {
	for {
		g.mu.Lock()
		busy := slices.ContainsFunc(lanes, func(lane int32) bool { return g.lanes.inFlight[lane] > 0 })
		drained := g.lanes.drained
		g.mu.Unlock()
		if !busy {
			return nil
		}
		select {
		case <-drained:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// CountInFlight counts the lanes' events in flight: those that only wait for a late result, and the others.
func (g *Gate) CountInFlight(lanes []int32) (late, others int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, lane := range lanes {
		late += g.lanes.late[lane]
		others += g.lanes.inFlight[lane] - g.lanes.late[lane]
	}
	return late, others
}

// EachIdleLane calls f for every lane that has no event in flight. f runs under the lock and must not call the Gate.
func (g *Gate) EachIdleLane(f func(lane int)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for lane, events := range g.lanes.inFlight {
		if events == 0 {
			f(lane)
		}
	}
}

// RevokeLanes forgets the keys of each lane, as soon as it has no event in flight.
func (g *Gate) RevokeLanes(lanes []int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var idle []int32
	for _, lane := range lanes {
		if g.lanes.inFlight[lane] > 0 {
			g.lanes.revoked[lane] = true
		} else {
			idle = append(idle, lane)
		}
	}
	g.forgetKeys(idle)
}

// AssignLanes forgets what an earlier assignment of the lanes left, except for keys that await a late result.
func (g *Gate) AssignLanes(lanes []int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, lane := range lanes {
		delete(g.lanes.revoked, lane)
	}
	g.forgetKeys(lanes)
}

func (g *Gate) countLate(e *Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.lanes.lateRows[e.Row]; known || g.opts.Lanes == 0 {
		return
	}
	g.lanes.lateRows[e.Row] = struct{}{}
	g.lanes.late[e.Lane]++
}

// leaveLane takes an event that is no longer in flight off its lane. The caller holds the lock.
func (g *Gate) leaveLane(e *Event) {
	if g.opts.Lanes == 0 {
		return
	}
	l := &g.lanes
	if _, late := l.lateRows[e.Row]; late {
		delete(l.lateRows, e.Row)
		if l.late[e.Lane]--; l.late[e.Lane] == 0 {
			delete(l.late, e.Lane)
		}
	}
	if l.inFlight[e.Lane]--; l.inFlight[e.Lane] > 0 {
		return
	}
	if l.revoked[e.Lane] {
		delete(l.revoked, e.Lane)
		g.forgetKeys([]int32{e.Lane})
	}
	close(l.drained)
	l.drained = make(chan struct{})
}

// forgetKeys drops the lanes' barriers, and their keys that have no event in flight. The caller holds the lock.
func (g *Gate) forgetKeys(lanes []int32) {
	if len(lanes) == 0 {
		return
	}
	inLanes := func(key string) bool { return slices.Contains(lanes, g.opts.LaneOf(key, g.opts.Lanes)) }
	forget := func(key string) bool {
		k := g.keys[key]
		return (k == nil || k.inFlight == 0) && inLanes(key)
	}
	maps.DeleteFunc(g.barriers, func(key string, _ []BlockingRow) bool { return inLanes(key) })
	g.reopened = slices.DeleteFunc(g.reopened, forget)
	g.waits = slices.DeleteFunc(g.waits, func(w topicWait) bool { return forget(w.key) })
	for key, k := range g.keys {
		if !forget(key) {
			continue
		}
		for i := range k.blockers {
			delete(g.unverified, k.blockers[i].row)
		}
		if k.blocked {
			g.blockedKeys--
		}
		delete(g.keys, key)
	}
	g.cache.invalidate()
}
