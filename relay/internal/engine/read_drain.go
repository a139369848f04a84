package engine

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// confirmDrained decides after an empty read whether a run with UntilDrained is over. The checks that query come last.
func (r *Relay) confirmDrained(ctx context.Context) bool {
	return !r.poller.more && r.drained() && r.poller.rescanned(ctx) && !r.poller.claimsOutstanding(ctx)
}

// drained reports whether nothing that was read before can lead to more work by itself.
func (r *Relay) drained() bool {
	return r.gate.Idle() && !r.settle.awaitsRetry(time.Now()) && !r.owner.expectsLanes()
}

// rescanned reports whether the last read covered the rows below the store's position too. If not, it arranges for
// the next one to do so. That can take a pass over the table, so it is done once for each set of lanes.
func (p *poller) rescanned(ctx context.Context) bool {
	if p.owner.ownsNothing() {
		return true
	}
	p.owner.readLock <- struct{}{}
	defer func() { <-p.owner.readLock }()
	generation, _ := p.owner.generationOf(0)
	if p.rescannedIn != nil && *p.rescannedIn == generation {
		return true
	}
	fetchCtx, end := p.owner.fetchContext(ctx)
	defer end(nil)
	if err := p.store.Rescan(fetchCtx); err != nil {
		if ctx.Err() == nil {
			p.log.Warn("cannot check for events below the read position; retrying", "error", err)
		}
		return false
	}
	p.rescannedIn, p.more = &generation, true
	return false
}

// claimsOutstanding reports whether rows claimed by another relay may still fall to this one, so that the outbox is
// not drained. A claim behind a DEAD or waiting FAILED row of its key does not count, just as a NEW row there does not.
func (p *poller) claimsOutstanding(ctx context.Context) bool {
	if p.gate.AwaitsClaim() || len(p.store.Unclaimed()) > 0 {
		return true
	}
	p.owner.readLock <- struct{}{}
	defer func() { <-p.owner.readLock }()
	if p.owner.ownsNothing() {
		return false
	}
	if p.owner.stale { // The next read tells the store which lanes are left.
		return true
	}
	fetchCtx, end := p.owner.fetchContext(ctx)
	defer end(nil)
	ds, err := p.reloadBlockingRows(fetchCtx)
	if err != nil {
		if ctx.Err() == nil {
			p.log.Warn("cannot check for claimed events; retrying", "error", err)
		}
		return true
	}
	return p.gate.AwaitsClaim() || slices.ContainsFunc(ds, func(d event.Doubt) bool { return d.Keyless })
}

// acksStalled reports whether Kafka has acknowledged nothing for the drain timeout.
func (r *Relay) acksStalled() bool {
	return time.Since(r.status.snapshot().LastAck) > r.o.DrainTimeout
}

// notDrainedError ends a run with UntilDrained that is stuck on the given rows.
func notDrainedError(rows string) error {
	reason := "not drained: cannot mark " + rows
	return diagnosis.Conflict.New("outbox", reason).Say(unmarkedHint)
}
