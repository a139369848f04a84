package engine

import (
	"context"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// standbyReminder is how often a relay repeats that it waits for incompatible relays.
const standbyReminder = time.Minute

// logStandby reports that another relay holds the table. Waiting for a relay of the same kind is what a standby is for.
// Behind incompatible relays the wait lasts until a deployment stops them, so a goroutine in reminding repeats the
// warning until ctx ends.
func (r *Relay) logStandby(ctx context.Context, reminding *sync.WaitGroup, holder string) {
	if r.o.Claim == event.ClaimSingle && strings.Contains(holder, "claim: "+string(event.ClaimSingle)) {
		r.o.Logger.Info("another relay owns the table, waiting as standby", "holder", holder)
		return
	}
	warn := func() {
		r.o.Logger.Warn("another relay owns the table with incompatible settings; "+
			"this relay sends nothing until that one stops",
			"holder", holder, "own_claim", string(r.o.Claim),
			"next", "stop those relays, or give this one the same relay.claim, outbox.name and relay.lanes")
	}
	warn()
	reminding.Go(func() {
		tick := time.NewTicker(standbyReminder)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				warn()
			}
		}
	})
}
