package store

import (
	"context"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// lookupRows is how many events are looked up at once.
const lookupRows = 1000

// unsentStates are those in which a parked row overrides the outbox row.
var unsentStates = []event.State{event.StateNew, event.StateSending, event.StateFailed, event.StateDead, event.StateDiscarded, event.StateUnknown}

// twins holds, by event id, the rows that events have in the other table of a log-only outbox. They have no payloads.
type twins map[string][]*event.EventRow

func (t twins) add(row *event.EventRow) {
	copied := *row
	copied.Payload = nil
	t[row.ID] = append(t[row.ID], &copied)
}

// of returns an event's latest row, or nil.
func (t twins) of(e *event.Event) *event.EventRow {
	for _, row := range slices.Backward(t[e.ID]) {
		if sameEvent(e, &row.Event) {
			return row
		}
	}
	return nil
}

// sameEvent tells apart two events that share an id, as row ids do after a TRUNCATE. A change of outbox.time_zone
// shifts the creation time, but only by quarters of an hour.
func sameEvent(a, b *event.Event) bool {
	return a.CreatedAt.IsZero() || b.CreatedAt.IsZero() || (a.CreatedAt.Sub(b.CreatedAt).Abs()+time.Millisecond)%(15*time.Minute) <= 2*time.Millisecond
}

// findTwins looks events up in a table, among the rows in the given states or in any.
func findTwins(ctx context.Context, table *sqlstore.Admin, events []*event.Event, states ...event.State) (twins, error) {
	found := twins{}
	for part := range slices.Chunk(events, lookupRows) {
		f := event.Filter{States: states, Limit: 10 * lookupRows}
		for _, e := range part {
			f.EventIDs = append(f.EventIDs, e.ID)
		}
		for more := true; more; {
			rows, err := table.List(ctx, f)
			if err != nil {
				return nil, err
			}
			for i := range rows {
				found.add(&rows[i])
				f.After = rows[i].Row
			}
			more = len(rows) == f.Limit
		}
	}
	return found, nil
}

// parkedTwins returns the parked rows that decide the state of outbox rows. A large snapshot leaves many sent ones,
// without an index on the event id, so those are looked up only where the row itself says otherwise.
func parkedTwins(ctx context.Context, parked *sqlstore.Admin, events []*event.Event) (twins, error) {
	found, err := findTwins(ctx, parked, events, unsentStates...)
	if err != nil {
		return nil, err
	}
	sent, err := findTwins(ctx, parked, slices.DeleteFunc(slices.Clone(events), func(e *event.Event) bool {
		return !heldBack(e.State) || found.of(e) != nil
	}), event.StateSent)
	for id, rows := range sent {
		found[id] = append(rows, found[id]...)
	}
	return found, err
}

// heldBack reports whether the log reader does not publish a row that is in this state.
func heldBack(state event.State) bool {
	return state == event.StateDead || state == event.StateDiscarded || state == event.StateUnknown
}

func eventsOf(rows []event.EventRow) []*event.Event {
	events := make([]*event.Event, len(rows))
	for i := range rows {
		events[i] = &rows[i].Event
	}
	return events
}

// stateOf is a row's state, with StateDiscarded apart from StateDead.
func stateOf(row *event.EventRow) event.State {
	if row.Discarded {
		return event.StateDiscarded
	}
	return row.State
}
