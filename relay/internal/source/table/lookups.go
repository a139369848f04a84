package table

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
)

// Doubts implements event.Store.
func (s *Store) Doubts(ctx context.Context, limit int) ([]event.Doubt, error) {
	if s.lanes.none() {
		return nil, nil
	}
	doubts, err := s.layout.blockers(ctx, limit)
	if err != nil {
		return nil, fmt.Errorf("list blocking events: %w", err)
	}
	return doubts, nil
}

func blocker(e *event.Event, dueIn time.Duration) event.Doubt {
	d := event.Doubt{Row: e.Row, State: e.State, Keyless: e.Key == nil, CreatedAt: e.CreatedAt}
	if e.Key != nil {
		d.Key = *e.Key
	}
	if e.State == event.StateFailed {
		d.DueIn = dueIn
	}
	return d
}

// StillBlocking implements event.Store.
func (s *Store) StillBlocking(ctx context.Context, ids []event.RowID) ([]event.RowID, error) {
	rows, err := s.layout.find(ctx, ids, false)
	if err != nil {
		return nil, fmt.Errorf("check blocking events: %w", err)
	}
	return slices.DeleteFunc(slices.Clone(ids), func(id event.RowID) bool {
		return rows[id] == nil || !state.Blocks(rows[id].State, s.skipsDead())
	}), nil
}

// Unsettled implements event.Store.
func (s *Store) Unsettled(ctx context.Context, ids []event.RowID) (unsettled []event.UnsettledRow, err error) {
	rows, err := s.layout.find(ctx, ids, true)
	if err != nil {
		return nil, fmt.Errorf("check for unsettled rows: %w", err)
	}
	for _, id := range ids {
		if e := rows[id]; e != nil && state.IsUnsettled(e.State) {
			unsettled = append(unsettled, event.UnsettledRow{Row: id, EventID: e.ID, Tag: e.Tag, State: e.State})
			delete(rows, id)
		}
	}
	return unsettled, nil
}
