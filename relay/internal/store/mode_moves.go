package store

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/drivers"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// move is an unsent parked event whose state the outbox table takes over. It has no payload.
type move struct {
	parked *event.EventRow
	row    event.RowID // in the outbox table
}

// planMoves also lists the events that a polling relay would never send. Unless all is set, those are all but the
// discarded ones.
func planMoves(ctx context.Context, parked *sqlstore.Admin, rows *table.Unmarked, polled, all bool) (moves []move, stranded []string, err error) {
	for f := (event.Filter{States: unsentStates, Limit: lookupRows}); ; {
		page, err := parked.List(ctx, f)
		if err != nil || len(page) == 0 {
			return moves, stranded, err
		}
		found, err := findTwins(ctx, rows.SQL(), eventsOf(page))
		if err != nil {
			return nil, nil, err
		}
		for i := range page {
			e, row := &page[i], found.of(&page[i].Event)
			switch settled := e.Discarded || e.State == event.StateUnknown; {
			case polled && row != nil && (all || settled):
				moves = append(moves, move{e, row.Row})
			case !settled:
				stranded = append(stranded, e.ID)
			}
		}
		f.After = page[len(page)-1].Row
	}
}

// applyMoves uses the commands of the next mode's store, which knows where that mode keeps a state. It returns the
// parked rows that are no longer needed.
func applyMoves(ctx context.Context, next *Target, moves []move, topics map[event.RowID]string) (moved []event.RowID, err error) {
	if len(moves)+len(topics) == 0 {
		return nil, nil
	}
	o := Options(next, Repair)
	o.Name, o.Claim, o.Lanes = "operator command", event.ClaimLanes, 1
	q, err := openQueue(ctx, o)
	if err == nil && (!q.KeepsDiscarded() || !q.SQL().KeepsFailed()) { // only a companion can hold the states
		_ = q.Close()
		q, err = opened(table.OpenMapped(ctx, drivers.Connect, o))
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = q.Close() }()
	for row, topic := range topics {
		if err := q.SQL().SetTopic(ctx, row, topic); err != nil {
			return nil, fmt.Errorf("store the topic of the redirected row %s: %w", row, err)
		}
	}
	for part := range slices.Chunk(moves, lookupRows) {
		ids := make([]string, len(part))
		for i, m := range part {
			ids[i] = string(m.row)
		}
		current := map[event.RowID]*event.EventRow{}
		err := q.SQL().ReadRows(ctx, ids, func(row *event.EventRow) error {
			row.Payload, current[row.Row] = nil, row
			return nil
		})
		for _, m := range part {
			if row := current[m.row]; err == nil && row != nil {
				if err = applyMove(ctx, q, row, m.parked); err == nil && redirected(row, m.parked) {
					err = q.SQL().SetTopic(ctx, row.Row, m.parked.Topic)
				}
			}
			if err != nil {
				return nil, fmt.Errorf("move the state of event %s to the outbox table: %w", m.parked.ID, err)
			}
			moved = append(moved, m.parked.Row)
		}
	}
	return moved, nil
}

func applyMove(ctx context.Context, q Queue, row, parked *event.EventRow) (err error) {
	have, want, self := stateOf(row), stateOf(parked), event.Filter{EventIDs: []string{row.ID}}
	switch {
	case have == want, have == event.StateUnknown, want == event.StateUnknown:
		return nil
	case have == event.StateSent: // a replay
		_, err = q.SQL().Requeue(ctx, []string{string(row.Row)}, event.Replayed(&parked.Event))
		have = event.StateFailed
	case have == event.StateDiscarded, have == event.StateDead && want != event.StateDiscarded:
		_, _, err = q.Retry(ctx, self, false)
		have = event.StateFailed
	case have == event.StateFailed && want != event.StateNew, want == event.StateFailed: // a store takes a failure only for a row that is due
		if _, _, err = q.Retry(ctx, self, false); err == nil && have == event.StateNew {
			row, err = reread(ctx, q, row)
			have = stateOf(row)
		}
	}
	if err != nil || want == event.StateNew || want == event.StateSending {
		return err
	}
	reason, discarded := strings.CutPrefix(parked.LastError, sqlstore.DiscardedPrefix+" ")
	if have != event.StateDead {
		outcome := event.Outcome{Row: row.Row, EventID: row.ID, From: have, State: parked.State, LastError: parked.LastError, Attempt: parked.RetryCount > 0}
		if discarded {
			outcome.LastError = "in log-only mode"
		}
		if _, err := q.Settle(ctx, []event.Outcome{outcome}); err != nil {
			return err
		}
	}
	if want == event.StateDiscarded {
		if _, _, err := q.Discard(ctx, self, reason, false); err != nil {
			return err
		}
	}
	if row, err = reread(ctx, q, row); err == nil && parked.State == event.StateDead && stateOf(row) != want {
		return fmt.Errorf("it is %s instead of %s; check for a trigger or a policy on the table, then repeat the command", stateOf(row), want)
	}
	return err
}

func reread(ctx context.Context, q Queue, row *event.EventRow) (current *event.EventRow, err error) {
	current = row
	err = q.SQL().ReadRows(ctx, []string{string(row.Row)}, func(r *event.EventRow) error {
		current = r
		return nil
	})
	return current, err
}
