package preview

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/store"
)

// Types counts a sample of the outbox's events.
type Types struct {
	Events   map[string]map[string]int // by event type and topic
	Scanned  int
	Complete bool
}

// CountTypes reads up to scan of the newest rows, in any state. In log-only mode it reads the parked events and
// then the rows that a snapshot would.
func CountTypes(ctx context.Context, cfg *store.Target, scan int) (*Types, error) {
	t, router := &Types{Events: map[string]map[string]int{}, Complete: true}, cfg.Router()
	add := func(e *event.Event, receipt *event.Receipt) (more bool) {
		if t.Complete = t.Scanned < scan; !t.Complete {
			return false
		}
		to, _ := router.Route(e) // an invalid topic is listed too
		if receipt != nil && receipt.Topic != "" {
			to.Topic = receipt.Topic
		}
		if t.Events[e.Type] == nil {
			t.Events[e.Type] = map[string]int{}
		}
		t.Events[e.Type][text(to.Topic)]++
		t.Scanned++
		return true
	}
	rows, err := newest(ctx, cfg, scan+1)
	counted := map[string]bool{}
	for i := range rows {
		counted[rows[i].ID] = add(&rows[i].Event, rows[i].Receipt)
	}
	if err == nil && store.LogPosition.RuledOut(&cfg.Config) == nil && t.Complete {
		err = store.WalkSnapshot(ctx, cfg, func(e *event.EventRow) bool { return counted[e.ID] || add(&e.Event, nil) })
	}
	return t, err
}

func newest(ctx context.Context, cfg *store.Target, limit int) ([]event.EventRow, error) {
	if ok, err := store.HasQueue(ctx, cfg); err != nil || !ok {
		return nil, err
	}
	outbox, err := store.Open(ctx, cfg, store.Read)
	if err != nil {
		return nil, err
	}
	defer func() { _ = outbox.Close() }()
	return outbox.Queue().SQL().Newest(ctx, event.Filter{Limit: limit})
}
