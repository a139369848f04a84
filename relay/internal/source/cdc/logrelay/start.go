package logrelay

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// ErrSnapshotUnset means that it is not known whether the rows in the table were published.
var ErrSnapshotUnset = diagnosis.Usage.New("relay.snapshot",
	"is not set, and the outbox table already has rows").
	Say("to publish them, even if they were published before, set relay.snapshot: initial\nto never publish them, set relay.snapshot: never")

// ErrNoCheckpoint means that the database has a log position and Kafka has none.
var ErrNoCheckpoint = fmt.Errorf("%w: this outbox has been relayed before, but the control topic has no checkpoint; "+
	"the topic was deleted, or outbox.name or the Kafka cluster has changed", cdc.ErrPositionLost)

// Reset restarts the log at its current end, for the next leader to adopt. No relay may be running. stored may be nil.
func Reset(ctx context.Context, log cdc.Log, parked Parked, stored *Checkpoint, snapshot bool) (cdc.Position, error) {
	choice := SnapshotNever
	if snapshot {
		choice = SnapshotInitial
	}
	return Restart(ctx, parked, stored, fromTable(ctx, log, choice))
}

// Start passes the events that precede a new position to add, and returns that position.
type Start func(add func([]*event.Event) error) (cdc.Position, error)

// Restart is Reset for any Start.
func Restart(ctx context.Context, parked Parked, stored *Checkpoint, start Start) (cdc.Position, error) {
	seq, _, err := parked.State(ctx)
	if err != nil {
		return cdc.Position{}, err
	}
	if stored != nil {
		seq = max(seq, stored.Seq)
	}
	return initialize(ctx, parked, seq+2, start) // past any checkpoint whose commit was still in flight
}

// initialize stores the snapshot and its position in one database transaction, so an interrupted one publishes nothing.
func initialize(ctx context.Context, parked Parked, seq int64, start Start) (at cdc.Position, err error) {
	err = parked.Snapshot(ctx, seq, func(add func([]*event.Event) error) (_ string, err error) {
		if at, err = start(add); err != nil {
			return "", err
		}
		text, err := json.Marshal(at)
		return string(text), err
	})
	return at, err
}

func fromTable(ctx context.Context, log cdc.Log, choice Snapshot) Start {
	return func(add func([]*event.Event) error) (cdc.Position, error) {
		return log.Init(ctx, snapshotTo(add, choice))
	}
}

func snapshotTo(add func([]*event.Event) error, choice Snapshot) func([]*event.Event) error {
	if choice == SnapshotNever {
		return nil
	}
	return func(events []*event.Event) error {
		if len(events) > 0 && choice == SnapshotUnset {
			return ErrSnapshotUnset
		}
		return add(events)
	}
}

// locate leaves a committed checkpoint with a position in s.stored.
func (s *session) locate(ctx context.Context) error {
	// The table is read first: it follows Kafka, so even a deposed leader never sees it ahead.
	seq, start, err := s.o.Parked.State(ctx)
	if err != nil {
		return err
	}
	raw, err := s.term.Checkpoint(ctx)
	if err != nil {
		return err
	}
	if s.stored, err = ParseCheckpoint(raw); err != nil {
		return err
	}
	switch c := s.stored; {
	case start != "" && (c == nil || seq > c.Seq):
		return s.adopt(ctx, seq, start)
	case c == nil && seq == 0:
		return s.firstStart(ctx, 0)
	case c == nil:
		return ErrNoCheckpoint
	case c.Position == nil:
		return s.restart(ctx)
	case c.Gap != nil:
		return c.Gap
	case seq > c.Seq:
		return fmt.Errorf("%w: the checkpoint in Kafka is older than the parked table", cdc.ErrPositionLost)
	case seq < c.Seq-1:
		s.parkedBehind = true
	}
	bookmark, err := ReadBookmark(ctx, s.o.Parked)
	if err == nil {
		err = bookmark.CheckHistory(ctx, s.o.Log, s.stored, seq)
	}
	if err == nil {
		s.bookmarks.Bookmark = bookmark
	}
	return err
}

// restart takes over an unfinished first start. Using up its sequence number keeps it from completing later.
func (s *session) restart(ctx context.Context) error {
	if err := s.o.Parked.Park(ctx, s.stored.Seq+1, nil); err != nil {
		return err
	}
	seq, start, err := s.o.Parked.State(ctx)
	if err != nil {
		return err
	}
	if start != "" {
		return s.adopt(ctx, seq, start)
	}
	return s.firstStart(ctx, seq)
}

func (s *session) firstStart(ctx context.Context, seq int64) error {
	if err := s.save(ctx, Checkpoint{Seq: seq}); err != nil {
		return err
	}
	s.o.Logger.Info("no stored log position; starting at the end of the log", "snapshot", s.o.Snapshot == SnapshotInitial)
	if s.o.Snapshot == SnapshotInitial {
		s.o.OnPhase(true)
	}
	_, err := initialize(ctx, s.o.Parked, seq+1, fromTable(ctx, s.o.Log, s.o.Snapshot))
	if OperatorError(err) != nil && s.save(ctx, *s.stored) == nil {
		err = errors.Join(err, s.o.Log.Drop(ctx)) // an unused slot would fill the disk
	}
	if err != nil {
		return err
	}
	s.o.OnParked()
	return s.locate(ctx)
}

// adopt moves a start position from the table to Kafka. Applying the checkpoint then clears it in the table.
func (s *session) adopt(ctx context.Context, seq int64, start string) error {
	c := Checkpoint{Seq: seq + 1, Position: new(cdc.Position)}
	if err := json.Unmarshal([]byte(start), c.Position); err != nil {
		return fmt.Errorf("%w: the stored start position is corrupt: %w", cdc.ErrPositionLost, err)
	}
	earlier, err := ReadBookmark(ctx, s.o.Parked)
	if err != nil {
		return err
	}
	s.bookmarks.Since, s.bookmarks.Restarted = earlier.Since, time.Now()
	return s.save(ctx, c)
}
