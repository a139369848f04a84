package logrelay

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share/budget"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// idleCheckpoint is how often a position that moved without events is committed, so that the log can be discarded.
const idleCheckpoint = 5 * time.Second

// session is one connection to the log. After any error a new session recovers from what is stored.
type session struct {
	*Relay
	term      cdc.Term
	stored    *Checkpoint  // the last one committed
	done      cdc.Position // everything up to here is published or parked
	blocked   blockedKeys
	unparking unparking
	lookups   sync.WaitGroup // of blocked keys, in the background
	sentRows  sentRows
	records   []event.Record // reused between batches
	bookmarks bookmarks
	ends      logEnds

	parkedBehind bool // The parked table is older than the checkpoint, or does not exist.
}

// run never returns nil.
func (s *session) run(ctx context.Context) error {
	defer s.lookups.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := s.locate(ctx); err != nil {
		return err
	}
	s.done = *s.stored.Position
	stream, err := s.o.Log.Open(ctx, s.done)
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close() }()
	if err := s.replay(ctx, stream); err != nil {
		return err
	}
	if s.parkedBehind { // The replay has written to the table, so it was not just renamed.
		s.o.Logger.Warn("the parked table is older than the checkpoint; if it was restored or recreated, parked events may be missing")
	}
	if err := s.writeBookmark(ctx); err != nil {
		return err
	}
	s.o.Logger.Info("relaying from the log", "position", s.done.Log)
	s.o.OnPhase(false)
	ramp := budget.Ramp{First: s.o.FirstBatch, Largest: s.o.Batch, ThrottledSince: s.o.ThrottledSince}
	for size := int64(0); ctx.Err() == nil; {
		batch, err := stream.Next(ctx, ramp.Limit(), min(s.o.BatchBytes, s.term.NextWriteBytes(size)))
		if err != nil {
			return err
		}
		if err := s.checkRestore(ctx, batch); err != nil {
			return err
		}
		s.update(func(t *Status) { t.Position, t.InFlight, t.DatabaseTrouble = s.stored.Position, len(batch.Changes), "" })
		began := time.Now()
		s.bookmarks.outdated = s.bookmarks.outdated || len(batch.Changes) > 0
		if size, err = s.publish(ctx, batch); err != nil {
			return err
		}
		if ramp.Committed(len(batch.Changes), began); endsBacklog(batch) {
			ramp.Restart()
		}
		s.done = batch.After
		drained := batch.CaughtUp && s.o.OnDrained != nil
		readUpTo := began
		if !drained {
			if s.bookmarks.awaited {
				s.ends.ask(ctx, &s.o)
			}
			readUpTo = s.ends.reached(s.done)
		}
		if s.bookmarks.note(batch, readUpTo); (s.bookmarks.due() || s.bookmarks.awaited && !readUpTo.IsZero()) && ctx.Err() == nil {
			if err := s.writeBookmark(ctx); err != nil {
				return err
			}
		}
		idle := len(batch.Changes) == 0 && (s.stored.Count > 0 || time.Since(s.stored.At).Abs() >= idleCheckpoint)
		if (drained || idle) && s.done != *s.stored.Position {
			if err := s.save(ctx, Checkpoint{Seq: s.stored.Seq, Position: &batch.After}); err != nil {
				return err
			}
		}
		stream.Confirm(*s.stored.Position)
		if batch.CaughtUp || len(batch.Changes) > 0 {
			s.o.Attempts.Succeeded(attempts.FollowLog)
		}
		if drained {
			s.o.OnDrained()
			<-ctx.Done()
		}
		if wait := s.spacingAfter(batch) - time.Since(began); wait > 0 {
			task.Sleep(ctx, wait) // The loop's condition sees a cancellation.
		}
	}
	return ctx.Err()
}

// endsBacklog also takes an empty batch for the end, because Behind stays set until the next transaction is read.
func endsBacklog(batch cdc.Batch) bool {
	return len(batch.Changes) == 0 || batch.CaughtUp && !batch.Behind && !batch.More
}

// catchUpSpacing lets batches fill while the reader is behind. A small transaction costs a broker nearly as much as a
// large one, and these events are late already.
const catchUpSpacing = 50 * time.Millisecond

// That spacing grows with the batch while it has room, so that a real backlog gets large transactions and a brief delay does not.
const spacingPerEvent, maxCatchUpSpacing = 100 * time.Microsecond, 350 * time.Millisecond

// spacingAfter returns how long after the start of a batch the next may start.
func (s *session) spacingAfter(batch cdc.Batch) time.Duration {
	switch n := len(batch.Changes); {
	case n == 0 || n >= s.o.Batch || batch.More:
		return 0
	case batch.Behind || !batch.CaughtUp:
		return max(catchUpSpacing, min(time.Duration(min(n, s.o.Batch-n))*spacingPerEvent, maxCatchUpSpacing), s.o.BatchInterval)
	}
	return s.o.BatchInterval
}

// replay rereads the last committed batch if it parks events, in case its leader died before parking them.
func (s *session) replay(ctx context.Context, stream cdc.Stream) error {
	var changes []cdc.Change
	for len(changes) < s.stored.Count {
		batch, err := stream.Next(ctx, s.stored.Count-len(changes), s.o.BatchBytes)
		if err != nil {
			return err
		}
		changes, s.done = append(changes, batch.Changes...), batch.After
	}
	if digest(changes) != s.stored.Digest {
		return fmt.Errorf("%w: the events after the stored position are not those read before", cdc.ErrPositionLost)
	}
	return s.apply(ctx, changes)
}

// apply parks what the committed checkpoint lists. Any relay may repeat this at any time.
func (s *session) apply(ctx context.Context, changes []cdc.Change) error {
	parked := make([]cdc.Change, len(s.stored.Park))
	for n, i := range s.stored.Park {
		parked[n] = changes[i]
		// A distant reminder can wait for the regular bookmarks, each of which looks two minutes ahead.
		s.bookmarks.awaited = s.bookmarks.awaited || !changes[i].Event.NotBefore.IsZero() && !s.o.Parked.Distant(changes[i])
	}
	if err := s.o.Parked.Park(ctx, s.stored.Seq, parked); err != nil {
		return err
	}
	s.o.OnParked()
	return nil
}

// save commits a checkpoint without records.
func (s *session) save(ctx context.Context, c Checkpoint) error {
	c.Stamp = max(c.Stamp, s.bookmarks.Stamp)
	if _, err := s.term.Commit(ctx, nil, c.Encode()); err != nil {
		return err
	}
	s.stored = &c
	s.update(func(t *Status) { t.KafkaTrouble = "" })
	return nil
}
