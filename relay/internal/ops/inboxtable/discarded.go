package inboxtable

import (
	"context"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// MarkDiscarded does to the tables what a consumer does with a discard. The inbox rows come first: consumers then drop the
// events, and ignore any parked row that an interruption leaves.
func (g Group) MarkDiscarded(ctx context.Context, ids []string) error {
	for some := range slices.Chunk(ids, maxIDs/4) {
		var rows []string
		var args []any
		for _, id := range some {
			args = append(args, g.Name, id)
			rows = append(rows, "("+g.Table.Param(len(args)-1)+", "+g.Table.Param(len(args))+")")
		}
		if _, err := g.Table.Exec(ctx, "INSERT INTO inbox_events (consumer_group, event_id) VALUES "+strings.Join(rows, ", ")+g.unlessPresent(), args...); err != nil {
			return explainChange("inbox_events", err)
		}
		where, args := g.among(some)
		if _, err := g.Table.Exec(ctx, "DELETE FROM inbox_parked"+where, args...); err != nil {
			return explainChange("inbox_parked", err)
		}
	}
	return nil
}

// Undone returns those of the discarded events that the inbox has no row for, and would have kept one for.
func (g Group) Undone(ctx context.Context, discards []deadletters.Discard) ([]string, error) {
	discards = slices.DeleteFunc(slices.Clone(discards), func(d deadletters.Discard) bool { return !storable(d.EventID) })
	events := make([]Identity, len(discards))
	for i, d := range discards {
		events[i].ID = d.EventID
	}
	states, err := g.Lookup(ctx, events)
	if err != nil {
		return nil, err
	}
	horizon, err := g.Horizon(ctx)
	ids := []string{}
	for i, d := range discards {
		if pruned := d.At.Before(horizon); states[i] == Parked || states[i] == Absent && !pruned {
			ids = append(ids, d.EventID)
		}
	}
	return ids, err
}

// HasRows reports whether the group has applied any event in this database.
func (g Group) HasRows(ctx context.Context) (bool, error) { return g.hasEvents(ctx, "inbox_events") }
