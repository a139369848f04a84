package engine

import (
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Small batches of marks start markSpacing apart. Each is a commit in the database, and no consumer waits for it.
const (
	markSpacing = 20 * time.Millisecond
	smallMarks  = 100
)

// Marks that nothing waits for start up to markLinger apart, or once lingerWrites have gathered. That is fewer than a flow's
// slots, since a transaction may occupy one until it is marked.
const (
	markLinger   = 200 * time.Millisecond
	lingerWrites = 4
)

// allowLinger precedes the settlers' start. Among many outboxes, the slots of unmarked transactions would take more connections.
func (r *Relay) allowLinger() {
	if r.o.Shared != nil || r.o.UntilDrained || r.o.PromptMarks {
		return
	}
	for _, s := range r.settle {
		s.lingerBytes = r.o.BatchBytes / 8 // That leaves nearly all of the budget to the reader.
	}
}

// gather waits for marks to accumulate after a batch that began at the given time. It returns early if enough have, or the
// relay stops.
func (s *settler) gather(began time.Time) {
	for {
		rest := s.spacing() - time.Since(began)
		if rest <= 0 {
			return
		}
		select {
		case <-s.ready:
		case <-time.After(rest):
		}
	}
}

// spacing returns how long after the last batch the queued marks may start.
func (s *settler) spacing() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended || len(s.queue) >= min(smallMarks, s.maxBatch/2) {
		return 0
	}
	var bytes int64
	for i := range s.queue {
		// Without progress in Kafka, a crash would repeat the event. A retry blocks its key until it is marked.
		m := &s.queue[i]
		if m.marked == nil || m.out.From != event.StateNew || s.writes >= lingerWrites {
			return markSpacing
		}
		bytes += m.event.Size()
	}
	if bytes >= s.lingerBytes {
		return markSpacing
	}
	return markLinger
}
