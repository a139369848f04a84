package engine

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/share/budget"
)

// maxGather bounds how long a batch of a backlog waits for further reads.
const maxGather = 500 * time.Millisecond

// gather lets a batch fill while the reader is working through a backlog. A transaction pays for each partition that it
// touches, so the wait is worth up to twice the time that the last one took.
func (s *sender) gather(ctx context.Context, limit budget.Amount, lastWrite time.Duration) {
	if s.o.BacklogBatch <= s.o.Batch || !s.backlog.Load() || s.queue.Len() == 0 {
		return
	}
	// The budget is three batches. So two flows can each have this much waiting, and as much again in flight.
	enough := budget.Amount{Events: limit.Events * 2 / 3, Bytes: limit.Bytes * 2 / 3}
	timeout := time.After(min(2*lastWrite, maxGather))
	for s.backlog.Load() && !s.queue.Reaches(enough) {
		select {
		case <-s.queue.Ready():
		case <-timeout:
			return
		case <-ctx.Done():
			return
		}
	}
}
