package app

import (
	"context"
	"sync/atomic"

	"github.com/postrider/postrider/relay"
)

// ownedLanes follows how many lanes a relay has, so that a standby can leave the database alone.
type ownedLanes struct {
	relay.Hooks
	count   atomic.Int64
	changed wakeups
	group   atomic.Pointer[relay.Lanes] // It is nil without lanes, and until Kafka has answered.
}

func newOwnedLanes() *ownedLanes { return &ownedLanes{changed: make(wakeups, 1)} }

// LanesOwned implements relay.Hooks.
func (l *ownedLanes) LanesOwned(n int) {
	l.Hooks.LanesOwned(n)
	l.count.Store(int64(n))
	l.changed.signal()
}

// standsBy reports whether the group has given all lanes to other relays.
func (l *ownedLanes) standsBy() bool {
	group := l.group.Load()
	return group != nil && l.count.Load() == 0 && (*group).Settled()
}

// await waits until the relay has some lanes, or has none. It returns false if ctx ends first. It has one caller at a time.
func (l *ownedLanes) await(ctx context.Context, some bool) bool {
	for ctx.Err() == nil && (l.count.Load() > 0) != some {
		select {
		case <-ctx.Done():
		case <-l.changed:
		}
	}
	return ctx.Err() == nil
}
