package engine

import (
	"context"
	"sync"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
)

// A result is late if it arrives after Write has returned. The sender stops writing while more than maxLateBatches of
// events are late, which bounds memory while destinations are unavailable. minLateEvents keeps a small batch size from
// letting a few unresponsive partitions stop the others.
const (
	maxLateBatches = 4
	minLateEvents  = 1000
)

// lateEvents holds the events whose result is late. sender.mu guards it.
type lateEvents struct {
	events    map[event.RowID]*tracked
	bytes     int64
	maxEvents int
	maxBytes  int64
}

func newLateEvents(o Options) lateEvents {
	return lateEvents{
		events:    map[event.RowID]*tracked{},
		maxEvents: max(maxLateBatches*o.Batch, minLateEvents),
		maxBytes:  maxLateBatches * o.BatchBytes,
	}
}

// sinkWrite matches the results of one Sink.Write to its events. It serves ordinary and dead-letter records alike.
type sinkWrite struct {
	sender *sender
	recs   []event.Record // A record is cleared once it is reported, so that a late one does not keep the others in memory.

	mu       sync.Mutex // It is held while a result is handled, since the sink reports from any goroutine.
	events   []*tracked // By record. An entry is nil once it is reported.
	returned bool       // Write has returned, so any further result is late.
}

func newSinkWrite(s *sender, size int) sinkWrite {
	return sinkWrite{sender: s, recs: make([]event.Record, 0, size), events: make([]*tracked, 0, size)}
}

// take returns the event of a reported record. It returns nil if the result must be ignored, because the event was
// reported before or was given up at shutdown. The caller holds the lock.
func (w *sinkWrite) take(i int) *tracked {
	e := w.events[i]
	w.events[i], w.recs[i] = nil, event.Record{}
	if e != nil && w.returned && !w.sender.removeLate(e) {
		return nil
	}
	return e
}

// markReturned records that Write has returned, and makes the events without a result late. The caller holds the lock.
func (w *sinkWrite) markReturned() {
	w.returned = true
	for i, e := range w.events {
		if e != nil {
			w.events[i] = w.sender.addLate(e)
		}
	}
}

// addLate moves an event from the budget to the late events. It returns a copy, so that one late event does not keep
// its whole batch in memory.
func (s *sender) addLate(e *tracked) *tracked {
	s.budget.Release(e.takeShare())
	detached := e.clone()
	s.mu.Lock()
	s.late.events[detached.Row] = detached
	s.late.bytes += detached.Size()
	s.status.unsettled.Add(1)
	n := len(s.late.events)
	s.mu.Unlock()
	s.status.late(n)
	return detached
}

// removeLate forgets a late event. It reports false if dropLate has already given the event up.
func (s *sender) removeLate(e *tracked) bool {
	s.mu.Lock()
	_, known := s.late.events[e.Row]
	if known {
		delete(s.late.events, e.Row)
		s.late.bytes -= e.Size()
		s.status.unsettled.Add(-1)
	}
	n := len(s.late.events)
	s.mu.Unlock()
	s.status.late(n)
	return known
}

// lateResultHandled wakes whatever waits for the topic, or for fewer late events.
func (s *sender) lateResultHandled(topic string) {
	s.gate.TopicResponded(topic)
	task.Signal(s.wake)
}

// awaitLateLimit waits until the late events are within their limits.
func (s *sender) awaitLateLimit(ctx context.Context) {
	for {
		s.mu.Lock()
		room := len(s.late.events) <= s.late.maxEvents && s.late.bytes <= s.late.maxBytes
		s.mu.Unlock()
		if room || !s.awaitWake(ctx) {
			return
		}
	}
}

// awaitLate waits until no result is outstanding. It returns false if ctx ends first.
func (s *sender) awaitLate(ctx context.Context) bool {
	for s.lateCount() > 0 {
		if !s.awaitWake(ctx) {
			return false
		}
	}
	return true
}

func (s *sender) awaitWake(ctx context.Context) bool {
	select {
	case <-s.wake:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *sender) lateCount() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.late.events)
}

// dropLate gives up on the outstanding results. Their rows are unmarked, so this or another relay reads them again.
func (s *sender) dropLate() {
	s.mu.Lock()
	left := s.late.events
	s.late.events, s.late.bytes = map[event.RowID]*tracked{}, 0
	s.mu.Unlock()
	if len(left) == 0 {
		return
	}
	s.status.late(0)
	s.o.Logger.Warn("stopped with unacknowledged records; they will be sent again", "records", len(left))
	for _, e := range left {
		s.returnUnsent(e)
	}
}
