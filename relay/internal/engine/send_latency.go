package engine

import (
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// maxKeptDelays bounds the memory for failed events that are discarded, or that another relay sends.
const maxKeptDelays = 10_000

// latencies measures how long events have waited since they became due. A failure overwrites the due time in the row, so
// the Delay of the first attempt is kept here.
type latencies struct {
	mu     sync.Mutex
	delays map[event.RowID]keptDelay
}

type keptDelay struct {
	event uint64 // It tells events apart if a row id is reused.
	delay time.Duration
}

func (l *latencies) failed(e *tracked, next event.State) {
	if next == event.StateNew && e.Delay == 0 { // An outage would fill the map with events that need no entry.
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if kept, ok := l.delays[e.Row]; ok && kept.event == event.HashEvent(e.ID) {
		return
	}
	if l.delays == nil || len(l.delays) == maxKeptDelays {
		l.delays = map[event.RowID]keptDelay{}
	}
	l.delays[e.Row] = keptDelay{event.HashEvent(e.ID), e.Delay}
}

// acked returns the event's latency, or 0 if it has no creation time.
func (l *latencies) acked(e *tracked, now time.Time) time.Duration {
	if e.CreatedAt.IsZero() {
		return 0
	}
	delay := e.Delay
	l.mu.Lock()
	defer l.mu.Unlock()
	if kept, ok := l.delays[e.Row]; ok && kept.event == event.HashEvent(e.ID) {
		delay = kept.delay
		delete(l.delays, e.Row)
	}
	return max(e.Age-delay, 0) + now.Sub(e.readAt)
}
