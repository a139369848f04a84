package relay

import (
	"context"
	"slices"
)

// reloadDoubts gives the gate all blocking rows of the table. The caller holds the owner's reading token.
func (p *poller) reloadDoubts(ctx context.Context) ([]Doubt, error) {
	ds, err := p.store.Doubts(ctx, p.owner.most)
	if err == nil {
		p.gate.AddBarriers(blockingRows(ds))
	}
	return ds, err
}

// claimsOutstanding reports whether rows claimed by another relay may still fall to this one, so that the outbox is
// not drained. A claim behind a DEAD or waiting FAILED row of its key does not count, just as a NEW row there does not.
func (p *poller) claimsOutstanding(ctx context.Context) bool {
	if p.gate.AwaitsClaim() || len(p.store.unclaimed()) > 0 {
		return true
	}
	p.owner.reading <- struct{}{}
	defer func() { <-p.owner.reading }()
	if p.owner.idle() {
		return false
	}
	if p.owner.stale { // the next read tells the store which lanes are left
		return true
	}
	asking, end := p.owner.fetching(ctx)
	defer end(nil)
	ds, err := p.reloadDoubts(asking)
	if err != nil {
		if ctx.Err() == nil {
			p.log.Warn("cannot check for claimed events; retrying", "error", err.Error())
		}
		return true
	}
	return p.gate.AwaitsClaim() || slices.ContainsFunc(ds, func(d Doubt) bool { return d.Keyless })
}

// reportReclaimed logs and counts expired claims that were taken over: n by writing a new claim, the others by
// settling the row. Counting those when they are read would count a row again each time it is handed back.
func (p *poller) reportReclaimed(n int) {
	if n += p.gate.TakeReclaimed(); n > 0 {
		p.log.Warn("took over rows whose claim had expired", "rows", n)
		p.hooks.Reclaimed(n)
	}
}

func countClaims(ds []Doubt) (n int) {
	for _, d := range ds {
		if d.State == StateSending {
			n++
		}
	}
	return n
}
