package relay

import "context"

// rescanned reports whether the last read covered the rows below the store's position too. If not, it arranges for
// the next one to do so. That can take a pass over the table, so it is done once for each set of lanes.
func (p *poller) rescanned(ctx context.Context) bool {
	if p.store.rescanner == nil || p.owner.idle() {
		return true
	}
	p.owner.reading <- struct{}{}
	defer func() { <-p.owner.reading }()
	turn, _ := p.owner.turn(0)
	if p.rescanTurn != nil && *p.rescanTurn == turn {
		return true
	}
	asking, end := p.owner.fetching(ctx)
	defer end(nil)
	if err := p.store.rescanner.Rescan(asking); err != nil {
		if ctx.Err() == nil {
			p.log.Warn("cannot check for events below the read position; retrying", "error", err.Error())
		}
		return false
	}
	p.rescanTurn, p.more = &turn, true
	return false
}
