package relay

import (
	"context"
	"maps"
	"slices"
)

// excluded returns the event ids, by row, that the next read skips.
func (u *unmarked) excluded() map[RowID]string {
	u.mu.Lock()
	defer u.mu.Unlock()
	ids := make(map[RowID]string, len(u.rows))
	for row, r := range u.rows {
		ids[row] = r.out.EventID
	}
	return ids
}

// dropReused forgets the excluded rows whose ids belong to other events by now, as after a TRUNCATE. It reports whether
// the last read may have skipped such an event.
func (u *unmarked) dropReused(ctx context.Context, excluded map[RowID]string) (skipped bool) {
	store, ok := u.store.(LaneStore)
	if !ok || len(excluded) == 0 {
		return false
	}
	current, err := store.Unsettled(ctx, slices.Collect(maps.Keys(excluded)))
	if err != nil {
		if ctx.Err() == nil {
			u.log.Warn("cannot check unmarked rows; retrying", "error", err.Error())
		}
		return true
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, now := range current {
		if now.EventID == excluded[now.Row] {
			continue
		}
		skipped = true
		r := u.rows[now.Row]
		if r == nil || r.out.EventID == now.EventID {
			continue
		}
		if u.remove(r); r.event == nil {
			u.gate.include(now.Row)
		} else {
			u.gate.lost(r.event, r.out.State)
		}
	}
	return skipped
}
