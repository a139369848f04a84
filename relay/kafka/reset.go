package kafka

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/progress"
)

// GroupState is what Kafka holds for the lanes of an outbox.
type GroupState struct {
	Lanes      int32           // partitions of the control topic; 0 if it does not exist
	Table      string          // the table that the outbox name is bound to, if any
	Sent       []relay.SentRow // committed to Kafka, and perhaps not marked
	Unreadable int             // progress records and offset metadata that are damaged
}

// Reset binds the group to the table and the lane count of its options, and discards its positions and progress.
// It is called instead of Run, and fails if the group has members.
//
// Nothing is discarded before settle has returned nil, which must mean that the table shows all of Sent as sent.
// An interrupted Reset can therefore be repeated. With dryRun, Reset only reads the state and calls settle.
func (g *Group) Reset(ctx context.Context, dryRun bool, settle func(GroupState) error) (err error) {
	t := g.topic
	defer func() { err = t.ExplainForbidden(err) }()
	if err := t.Conn.Reach(ctx); err != nil {
		return err
	}
	if err := g.awaitEmpty(ctx, t.MemberExpiry()); err != nil {
		return err
	}
	if !dryRun {
		if err := t.FenceAll(ctx); err != nil {
			return err
		}
	}
	var state control.State
	var ends map[int32]control.Edge
	read := func() (err error) {
		if state, ends, err = t.ReadState(ctx, !dryRun); err != nil {
			return err
		}
		return t.DropReplays(ctx, &state.Old)
	}
	if err := t.Retry(ctx, read); err != nil {
		return err
	}
	if err := t.Retry(ctx, func() error { return g.guard.AdmitReset(ctx, state.Lanes) }); err != nil {
		return err
	}
	if state.Table != t.Table && t.IsOwn(state.Table) { // The first read took its progress for another table's.
		if err := t.Retry(ctx, read); err != nil {
			return err
		}
	}
	found := GroupState{Lanes: state.Lanes, Table: state.Table, Sent: append(state.Sent, state.Old...), Unreadable: state.Unreadable}
	if err := settle(found); err != nil || dryRun {
		return err
	}
	if state.Lanes > 0 {
		if err := t.Retry(ctx, func() error { return g.bind(ctx, ends) }); err != nil {
			return err
		}
	}
	if state.Lanes != t.Lanes {
		if err := t.Resize(ctx, state.Lanes, func(ends map[int32]control.Edge) error { return g.bind(ctx, ends) }); err != nil {
			return err
		}
	}
	if err := t.RepairSettings(ctx); err != nil {
		return err
	}
	g.guard.Save(ctx)
	return nil
}

// awaitEmpty gives the sessions of relays that were killed time to expire.
func (g *Group) awaitEmpty(ctx context.Context, limit time.Duration) error {
	for began, logged := time.Now(), false; ; logged = true {
		members, err := g.topic.Members(ctx)
		if err != nil || len(members) == 0 {
			return err
		}
		names := make([]string, len(members))
		for i, m := range members {
			names[i] = fmt.Sprintf("%q at %s", m.Client, m.Host)
		}
		list := strings.Join(names, ", ")
		if time.Since(began) >= limit {
			return &relay.SetupError{Kind: relay.SetupConflict, Thing: "group " + g.topic.Name, Reason: "has running members: " + list,
				Fix: "if they relay this outbox, stop them, then repeat the command\notherwise give this outbox a unique outbox.name"}
		}
		if !logged {
			g.topic.Conn.Log.Info("waiting for the group's members to leave or expire", "members", list, "at_most", limit.String())
		}
		if err := conn.Sleep(ctx, control.RecheckAfter); err != nil {
			return err
		}
	}
}

// bind commits offsets that name this table and hold no position and no progress. The broker rejects that if a relay has
// joined meanwhile.
func (g *Group) bind(ctx context.Context, ends map[int32]control.Edge) error {
	metadata := progress.Metadata{Format: progress.Format, Binding: g.guard.Current()}.Encode()
	commits := make(map[int32]control.Commit, len(ends))
	for lane, end := range ends {
		commits[lane] = control.Commit{Offset: end.Offset, Metadata: metadata}
	}
	err := g.topic.CommitOffsets(ctx, control.NoMember, commits)
	if errors.Is(err, kerr.UnknownMemberID) {
		if running := g.awaitEmpty(ctx, 0); running != nil {
			return running
		}
	}
	if err != nil {
		return fmt.Errorf("reset the lanes' offsets: %w", err)
	}
	return nil
}
