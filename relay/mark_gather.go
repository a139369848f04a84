package relay

import "time"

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

// allowLinger must precede run. The limit leaves nearly all of the budget to the reader.
func (all settlers) allowLinger(batchBytes int64) {
	for _, s := range all {
		s.lingerBytes = batchBytes / 8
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
		if m.marked == nil || m.out.From != StateNew || s.writes >= lingerWrites {
			return markSpacing
		}
		bytes += m.event.Size()
	}
	if bytes >= s.lingerBytes {
		return markSpacing
	}
	return markLinger
}
