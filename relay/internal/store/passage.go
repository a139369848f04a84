package store

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// maxUnpublished bounds the memory of unpublished.
	maxUnpublished = 1_000_000
	// catchUpTimeout is how long pruning waits for the relays, and passageTimeout how long a listing does. An idle relay
	// stores its position every 5 s. A listing that reads the log itself may take catchUpTimeout, because a busy server
	// needs that long to decode what other tables have written.
	catchUpTimeout = time.Minute
	passageTimeout = 8 * time.Second
	passageReuse   = 30 * time.Second
)

var hintDrain = diagnosis.Say("publish them first: ").Run("postrider run --until-drained")

// passage is the latest answer to which rows the log position has passed. Nothing is deleted or marked by it.
type passage struct {
	sync.Mutex
	unpublished map[string]bool // nil if there was no answer
	asked       time.Time       // by the database clock
	expires     time.Time
}

// passed returns a test for rows that have been read, or nil if there is no answer in time.
func (l *logOnly) passed(ctx context.Context, events []*event.Event) func(eventID string) bool {
	p := &l.passage
	p.Lock()
	defer p.Unlock()
	newer := func(e *event.Event) bool {
		return p.unpublished != nil && !p.unpublished[e.ID] && e.CreatedAt.After(p.asked)
	}
	if time.Now().After(p.expires) || slices.ContainsFunc(events, newer) {
		p.asked, p.unpublished = l.askPassage(ctx)
		if p.expires = time.Now().Add(passageTimeout); p.unpublished != nil {
			p.expires = time.Now().Add(passageReuse)
		}
	}
	unpublished := p.unpublished
	if unpublished == nil {
		return nil
	}
	return func(eventID string) bool { return !unpublished[eventID] }
}

// askPassage drops errors: status and doctor explain a position that cannot be read.
func (l *logOnly) askPassage(ctx context.Context) (asked time.Time, unpublished map[string]bool) {
	limit := catchUpTimeout
	if deadline, ok := ctx.Deadline(); ok { // the caller needs time for the rest
		limit = min(limit, time.Until(deadline)*3/4)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	asked, err := l.SQL().CurrentTime(ctx)
	if err != nil {
		return asked, nil
	}
	s, err := openSource(ctx, l.cfg, nil)
	if err != nil {
		return asked, nil
	}
	defer s.Close()
	unpublished, _ = s.notPassed(ctx, false, passageTimeout)
	return asked, unpublished
}

// notPassed returns the ids of events that the position has not passed. Every other row that was visible before the
// call is behind it. The result is nil before the first start.
func (s *logSource) notPassed(ctx context.Context, relayRuns bool, timeout time.Duration) (map[string]bool, error) {
	at, err := s.position(ctx)
	if at == nil {
		return nil, err
	}
	reached, err := s.Log.Barrier(ctx)
	if err != nil {
		return nil, err
	}
	if !relayRuns && !reached(*at) {
		if lock, err := s.lock(ctx, Read); err == nil {
			defer func() { _ = lock.Close() }()
			if at, err = s.position(ctx); at == nil {
				return nil, err
			}
			return s.unpublished(ctx, *at)
		} else if !errors.Is(err, errRelayRunning) {
			return nil, err
		}
	}
	for began := time.Now(); at == nil || !reached(*at); { // a relay has the slot, so wait for it
		if time.Since(began) > timeout {
			return nil, s.conflict("rows are not pruned while the relay is more than a minute behind the log", diagnosis.Say("find the cause with: ").Run("postrider status"))
		}
		if !task.Sleep(ctx, min(100*time.Millisecond+time.Since(began)/4, time.Second)) {
			return nil, ctx.Err()
		}
		if at, err = s.position(ctx); err != nil {
			return nil, err
		}
	}
	return map[string]bool{}, nil
}

// position returns nil before the first start, when nothing is published.
func (s *logSource) position(ctx context.Context) (*cdc.Position, error) {
	st, err := s.status(ctx)
	switch {
	case err != nil:
		return nil, err
	case st.State == PositionLost:
		return nil, s.conflict("rows are not pruned while the log position is lost", st.Recovery())
	}
	return st.Position, nil
}

// unpublished reads the log to its current end without confirming it, and returns the ids of the events in it. The
// caller holds the parked table's lock.
func (s *logSource) unpublished(ctx context.Context, after cdc.Position) (map[string]bool, error) {
	ids := map[string]bool{}
	err := s.peek(ctx, after, func(e *event.Event) error {
		if ids[strings.Clone(e.ID)] = true; len(ids) > maxUnpublished { // the id may share memory with its row
			return s.conflict(fmt.Sprintf("the log holds more than %d unpublished events", maxUnpublished), hintDrain)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	return ids, nil
}

func (s *logSource) peek(ctx context.Context, after cdc.Position, visit func(*event.Event) error) (err error) {
	defer func() { err = cmp.Or(logrelay.OperatorError(err), err) }()
	stream, err := s.Log.Open(ctx, after)
	if err != nil {
		return err
	}
	defer func() { _ = stream.Close() }()
	for {
		batch, err := stream.Next(ctx, s.cfg.Relay.Batch, int64(s.cfg.Relay.BatchBytes))
		for i := 0; i < len(batch.Changes) && err == nil; i++ {
			err = visit(batch.Changes[i].Event)
		}
		if err != nil || batch.CaughtUp {
			return err
		}
	}
}
