package kafka

import (
	"context"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/lineage"
)

// GroupState is what Kafka holds for the lanes of an outbox.
type GroupState struct {
	Lanes      int32           // partitions of the control topic; 0 if it does not exist
	Table      string          // the table that the outbox name is bound to, if any
	Sent       []event.SentRow // committed to Kafka, and perhaps not marked
	Unreadable int             // progress records and offset metadata that are damaged
}

// Reset binds the group to the table and the lane count of its options, and discards its positions and progress.
// It is called instead of Run, and fails if the group has members.
//
// Nothing is discarded before settle has returned nil, which must mean that the table shows all of Sent as sent.
// An interrupted Reset can therefore be repeated. With dryRun, Reset only reads the state and calls settle.
func (g *Group) Reset(ctx context.Context, dryRun bool, settle func(GroupState) error) error {
	s, err := g.group.Guard.Survey(ctx, lineage.Confirm, dryRun)
	if err == nil {
		err = settle(GroupState{Lanes: s.Lanes, Table: s.Table, Sent: s.Sent, Unreadable: s.Unreadable})
	}
	if err != nil || dryRun {
		return err
	}
	return g.group.Guard.Rebind(ctx, s)
}
