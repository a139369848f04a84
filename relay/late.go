package relay

import (
	"context"
	"sync"
)

// maxLate is how many batches may wait for late answers before the relay stops handing over more: the
// bound on memory while destinations do not answer. minLate keeps small batches from making it so
// small that a few silent partitions stop the others.
const (
	maxLate = 4
	minLate = 1000
)

// late holds the events whose answer was not there when Write returned. Guarded by sender.mu.
type late struct {
	events    map[RowID]*Event
	bytes     int64
	maxEvents int
	maxBytes  int64
}

func newLate(o Options) late {
	return late{events: map[RowID]*Event{}, maxEvents: max(maxLate*o.Batch, minLate), maxBytes: maxLate * o.BatchBytes}
}

// sinkWrite matches the results of one Sink.Write to its events. It serves ordinary and dead-letter records alike.
type sinkWrite struct {
	sender *sender
	recs   []Record // A record is cleared once it is reported, so that a late one does not keep the others in memory.

	mu       sync.Mutex // It is held while a result is handled, since the sink reports from any goroutine.
	events   []*Event   // By record. An entry is nil once it is reported.
	returned bool       // Write has returned, so any further result is late.
}

func newSinkWrite(s *sender, size int) sinkWrite {
	return sinkWrite{sender: s, recs: make([]Record, 0, size), events: make([]*Event, 0, size)}
}

// take returns the event of a reported record. It returns nil if the result must be ignored, because the event was
// reported before or was given up at shutdown. The caller holds the lock.
func (w *sinkWrite) take(i int) *Event {
	e := w.events[i]
	w.events[i], w.recs[i] = nil, Record{}
	if e != nil && w.returned && !w.sender.arrived(e) {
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
func (s *sender) addLate(e *Event) *Event {
	s.budget.Release(e.takeShare())
	own := *e
	s.mu.Lock()
	s.late.events[own.Row] = &own
	s.late.bytes += own.Size()
	n := len(s.late.events)
	s.mu.Unlock()
	s.status.late(n)
	return &own
}

// arrived ends an event's being late; false when it was given up before.
func (s *sender) arrived(e *Event) bool {
	s.mu.Lock()
	_, known := s.late.events[e.Row]
	if known {
		delete(s.late.events, e.Row)
		s.late.bytes -= e.Size()
	}
	n := len(s.late.events)
	s.mu.Unlock()
	s.status.late(n)
	return known
}

// awaitRoom waits until the bound on late answers is kept.
func (s *sender) awaitRoom(ctx context.Context) {
	for {
		s.mu.Lock()
		room := len(s.late.events) <= s.late.maxEvents && s.late.bytes <= s.late.maxBytes
		s.mu.Unlock()
		if room || !s.awaitLanding(ctx) {
			return
		}
	}
}

// awaitLate waits until no answer is outstanding, and returns false when ctx ends first.
func (s *sender) awaitLate(ctx context.Context) bool {
	for s.lateCount() > 0 {
		if !s.awaitLanding(ctx) {
			return false
		}
	}
	return true
}

func (s *sender) awaitLanding(ctx context.Context) bool {
	select {
	case <-s.landed:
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

// dropLate gives up waiting for answers: the rows were not marked and come again, here or elsewhere.
func (s *sender) dropLate() {
	s.mu.Lock()
	left := s.late.events
	s.late.events, s.late.bytes = map[RowID]*Event{}, 0
	s.mu.Unlock()
	if len(left) == 0 {
		return
	}
	s.status.late(0)
	s.o.Logger.Warn("stopped with unacknowledged records; they will be sent again", "records", len(left))
	for _, e := range left {
		s.handBack(e)
	}
}
