package engine

import (
	"context"
	"maps"
	"slices"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
)

// excluded returns the events, by row, that the next read skips.
func (u *unmarked) excluded() map[event.RowID]string {
	u.mu.Lock()
	defer u.mu.Unlock()
	ids := make(map[event.RowID]string, len(u.rows))
	for row, r := range u.rows {
		ids[row] = r.out.Identity()
	}
	return ids
}

// dropReused forgets the excluded rows whose ids belong to other events by now, as after a TRUNCATE. It reports whether
// the last read may have skipped such an event.
func (u *unmarked) dropReused(ctx context.Context, excluded map[event.RowID]string) (skipped bool) {
	if len(excluded) == 0 {
		return false
	}
	current, err := u.store.Unsettled(ctx, slices.Collect(maps.Keys(excluded)))
	if err != nil {
		if ctx.Err() == nil {
			u.log.Warn("cannot check unmarked rows; retrying", "error", err)
		}
		return true
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, now := range current {
		if now.Identity() == excluded[now.Row] {
			continue
		}
		skipped = true
		r := u.rows[now.Row]
		if r == nil || r.out.Identity() == now.Identity() {
			continue
		}
		if u.remove(r); r.event == nil {
			u.gate.Include(gate.RowID(now.Row))
		} else {
			u.gate.SettleLost(&r.event.order, gate.State(r.out.State))
		}
	}
	return skipped
}

// busyRowReused reports whether, after a failed read, the row id of an event in flight belongs to another event. A read
// would skip that one and let later events of its key pass, so it must wait until the old event is settled.
func (p *poller) busyRowReused(ctx context.Context) (bool, error) {
	if !p.interrupted {
		return false, nil
	}
	busy := map[event.RowID]string{}
	p.gate.EachInFlight(func(e *gate.Event) { busy[event.RowID(e.Row)] = event.Identity(e.ID, e.Tag) })
	if len(busy) == 0 {
		return false, nil
	}
	current, err := p.store.Unsettled(ctx, slices.Collect(maps.Keys(busy)))
	reused := func(now event.UnsettledRow) bool { return now.Identity() != busy[now.Row] }
	return slices.ContainsFunc(current, reused), err
}
