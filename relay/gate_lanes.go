package relay

import (
	"context"
	"maps"
	"slices"
)

// owe counts a busy row whose answer is late.
func (g *gate) owe(e *Event) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if _, known := g.owed[e.Row]; known || g.lanes == 0 {
		return
	}
	g.owed[e.Row] = struct{}{}
	g.owing[e.lane]++
}

// down counts a row of a lane that is not busy any more. It must be called with the lock held, as forgetAll.
func (g *gate) down(e *Event) {
	if g.lanes == 0 {
		return
	}
	lane := e.lane
	if _, late := g.owed[e.Row]; late {
		delete(g.owed, e.Row)
		if g.owing[lane]--; g.owing[lane] == 0 {
			delete(g.owing, lane)
		}
	}
	if g.flying[lane]--; g.flying[lane] > 0 {
		return
	}
	if g.leaving[lane] {
		delete(g.leaving, lane)
		g.forgetAll([]int32{lane})
	}
	close(g.landed)
	g.landed = make(chan struct{})
}

// lanesIdle waits until nothing of the lanes is read and not settled, or until ctx ends.
func (g *gate) lanesIdle(ctx context.Context, lanes []int32) error {
	for {
		g.mu.Lock()
		busy := slices.ContainsFunc(lanes, func(l int32) bool { return g.flying[l] > 0 })
		landed := g.landed
		g.mu.Unlock()
		if !busy {
			return nil
		}
		select {
		case <-landed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// aloft counts what is read of the lanes and not settled: rows that only wait for a late answer, and others.
func (g *gate) aloft(lanes []int32) (late, others int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, lane := range lanes {
		late += g.owing[lane]
		others += g.flying[lane] - g.owing[lane]
	}
	return late, others
}

// leave forgets the keys of lanes that are not this relay's any more, at once or when the last of their rows
// has come down.
func (g *gate) leave(lanes []int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	var idle []int32
	for _, lane := range lanes {
		if g.flying[lane] > 0 {
			g.leaving[lane] = true
		} else {
			idle = append(idle, lane)
		}
	}
	g.forgetAll(idle)
}

// forgetLanes forgets the keys of lanes, but for those that wait for a late answer.
func (g *gate) forgetLanes(lanes []int32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, lane := range lanes {
		delete(g.leaving, lane)
	}
	g.forgetAll(lanes)
}

func (g *gate) forgetAll(lanes []int32) {
	if len(lanes) == 0 {
		return
	}
	gone := func(key string) bool {
		k := g.keys[key]
		return (k == nil || k.busy == 0) && slices.Contains(lanes, LaneOf(key, g.lanes))
	}
	maps.DeleteFunc(g.barriers, func(key string, _ []Doubt) bool { return slices.Contains(lanes, LaneOf(key, g.lanes)) })
	g.reopened = slices.DeleteFunc(g.reopened, gone)
	g.waits = slices.DeleteFunc(g.waits, func(w wait) bool { return gone(w.key) })
	for key, k := range g.keys {
		if !gone(key) {
			continue
		}
		for i := range k.doubts {
			delete(g.unsure, k.doubts[i].row)
		}
		if k.shut {
			g.shut--
		}
		delete(g.keys, key)
	}
	g.blocked = nil
}
