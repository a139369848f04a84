package run

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/observe/condition"
)

// ownedLanes follows how many lanes a relay has, so that a standby can leave the database alone.
type ownedLanes struct {
	count   atomic.Int64
	changed wakeups
	group   atomic.Pointer[cluster.Group] // It is nil without lanes, and until Kafka has answered.
}

func newOwnedLanes() *ownedLanes { return &ownedLanes{changed: make(wakeups, 1)} }

func (l *ownedLanes) set(n int) {
	l.count.Store(int64(n))
	l.changed.signal()
}

// standsBy reports whether the group has given all lanes to other relays.
func (l *ownedLanes) standsBy() bool {
	group := l.group.Load()
	return group != nil && l.count.Load() == 0 && group.Settled()
}

// awaitRelease waits until the relay has no lanes, or ctx ends. It must not run beside awaitLanes.
func (l *ownedLanes) awaitRelease(ctx context.Context) {
	for ctx.Err() == nil && l.count.Load() > 0 {
		select {
		case <-ctx.Done():
		case <-l.changed:
		}
	}
}

// awaitLanes waits until the relay has lanes, and meanwhile reports whether it is a standby. It returns false if ctx ends first.
func (a *app) awaitLanes(ctx context.Context, l *ownedLanes) bool {
	defer a.condition.SetSource("", "")
	for reported := false; ctx.Err() == nil && l.count.Load() == 0; {
		var recheck <-chan time.Time // No hook tells that the group has settled.
		switch {
		case reported, a.o.UntilDrained: // Such a run leaves the group before ctx ends.
		case l.standsBy():
			a.condition.SetSource(condition.SourceStandby, "")
			a.log.Info("other relays hold the lanes; standing by")
			reported = true
		default:
			recheck = time.After(250 * time.Millisecond)
		}
		select {
		case <-ctx.Done():
		case <-l.changed:
		case <-recheck:
		}
	}
	return ctx.Err() == nil
}
