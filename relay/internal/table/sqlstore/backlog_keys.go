package sqlstore

import (
	"context"
	"fmt"

	"github.com/postrider/postrider/relay"
)

// BacklogByKey counts new rows by key. It reads a bounded part of the backlog, and reports whether that was all of it.
func (a *Admin) BacklogByKey(ctx context.Context) (keys map[string]int64, complete bool, err error) {
	isNew := fmt.Sprintf("%s LIMIT %d", a.is(relay.StateNew), maxCounted)
	if a.Mapped != nil {
		where, err := a.Mapped.Candidates(ctx, relay.Filter{States: []relay.State{relay.StateNew}})
		if err != nil {
			return nil, false, err
		}
		ids, err := a.ids(ctx, a.Table+" WHERE "+where+" AND "+isNew)
		if err != nil {
			return nil, false, err
		}
		keys, err = a.Mapped.CountKeys(ctx, ids)
		return keys, len(ids) < maxCounted, err
	}
	from, complete := a.NewSource, true
	if from == "" {
		from = a.Window(ctx, maxCounted*WindowFactor)
		size, err := a.Query(ctx, "SELECT count(*) FROM "+from)
		if err != nil {
			return nil, false, err
		}
		complete = size[0].int(0) < maxCounted*WindowFactor
	}
	// Grouped here, because a collation may equate keys that the relay keeps apart.
	rows, err := a.Query(ctx, "SELECT "+a.Key+" FROM "+from+" WHERE "+isNew)
	keys = map[string]int64{}
	for _, r := range rows {
		if !r[0].Valid {
			continue
		}
		e := relay.Event{Key: &r[0].String}
		if a.Decode != nil {
			a.Decode(&e)
		}
		keys[*e.Key]++
	}
	return keys, complete && len(rows) < maxCounted, err
}
