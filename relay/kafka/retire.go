package kafka

import (
	"context"
	"slices"
	"time"
)

// retireAfter is how long a lane must be idle before its marked rows are removed from the committed progress. Until then a
// takeover would mark such a row again, even if an operator has reset it. A busy lane's next transaction removes them.
const retireAfter = 250 * time.Millisecond

// outdate schedules a lane's progress for retirement. It is called with g.mu held.
func (g *Group) outdate(l *laneLog) {
	l.stale = true
	select {
	case g.retire <- struct{}{}:
	default:
	}
}

// retireProgress commits the idle lanes whose rows were marked since the last call. The periodic commit covers a failure.
func (g *Group) retireProgress(ctx context.Context) {
	var idle []int32
	g.mu.Lock()
	for lane, l := range g.logs {
		switch {
		case l == nil || !l.stale:
		case g.own[lane] && time.Since(l.at) >= retireAfter:
			idle, l.stale = append(idle, lane), false
		default:
			g.outdate(l)
		}
	}
	g.mu.Unlock()
	if slices.Sort(idle); len(idle) > 0 {
		g.noteChanges(ctx, idle)
	}
}

// finishTakeover lets a takeover that has marked its rows retire their progress before the relay stops.
func (g *Group) finishTakeover(ctx context.Context) {
	g.mu.Lock()
	lanes := sorted(g.late)
	g.mu.Unlock()
	within, cancel := context.WithTimeout(context.WithoutCancel(ctx), g.lend.stretch(lastTry))
	defer cancel()
	g.awaitOpening(within, lanes)
}
