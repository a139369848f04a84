package budget

import (
	"sync"
	"time"
)

const (
	// Batches start at least paceFactor write durations apart, so a broker spends a third of its time on them.
	paceFactor  = 3
	longestPace = 20 * time.Millisecond
	// smallWrite is the number of events up to which a write's time is mostly its fixed cost.
	smallWrite = 100
)

// Pacer spaces small writes to Kafka. A transaction of one event costs a broker as much as one of fifty, so under
// steady traffic a short wait saves most of its work. An event that arrives alone does not wait.
//
// A Pacer is safe for concurrent use. The zero value does not delay until it has observed a write.
type Pacer struct {
	mu      sync.Mutex
	typical time.Duration // moving average of small writes
	last    time.Time
}

// Observe records how long a write of so many events took.
func (p *Pacer) Observe(events int, took time.Duration) {
	if events > smallWrite {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.typical += (min(took, longestPace) - p.typical) / 8
}

// Started records that a batch was collected.
func (p *Pacer) Started(now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last = now
}

// Wait returns how much longer the next batch should gather events. A caller with a backlog does not ask.
func (p *Pacer) Wait(now time.Time) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return max(0, min(paceFactor*p.typical, longestPace)-now.Sub(p.last))
}
