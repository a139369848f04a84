package ops

import (
	"bytes"
	"context"

	"github.com/postrider/postrider/relay/internal/event"
)

// checkCorrections warns if a parked event that is retried has another payload than its outbox row. The relay never
// writes that row, and once the event is sent, nothing shows which of the two an operator has edited.
func (r *repair) checkCorrections(ctx context.Context, first []event.EventRow) {
	const checked = 20
	ctx, cancel := context.WithTimeout(ctx, TimeLimit(orderCheckTimeout))
	defer cancel()
	if len(first) == 0 || first[0].ParkedRow == "" {
		return
	}
	table, err := r.store.Table(ctx)
	if err != nil { // Retrying needs no privilege on the outbox table.
		return
	}
	for i := range first[:min(len(first), checked)] {
		written, found, _ := table.SQL().Get(ctx, first[i].ID)
		parked, isParked, _ := r.store.Get(ctx, first[i].ID)
		if found && isParked && !bytes.Equal(written.Payload, parked.Payload) {
			r.warn("event %q has another payload in the parked table than in the outbox table; "+
				"the parked one is sent now, but verify and replays read the outbox row, so correct both", first[i].ID)
		}
	}
}
