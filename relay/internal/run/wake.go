package run

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
)

// Minimum intervals between wakeups. Without them a busy service would cause a query per commit and, while reads
// fail, defeat the poller's backoff and log a warning per commit.
const (
	wakeInterval        = 2 * time.Millisecond
	failingWakeInterval = time.Second
)

// wakeups coalesces commit notifications in a buffer of one. It outlives the engine.Relay, which is replaced on reconnect.
type wakeups chan struct{}

func (w wakeups) signal() { task.Signal(w) }

// forward returns a task that calls wake after each signal.
func (w wakeups) forward(wake func(), status func() event.Status) task.Task {
	return func(ctx context.Context) {
		for ctx.Err() == nil {
			select {
			case <-ctx.Done():
				return
			case <-w:
			}
			wake()
			if status().DatabaseTrouble != "" {
				task.Sleep(ctx, failingWakeInterval)
			} else {
				task.Sleep(ctx, wakeInterval)
			}
		}
	}
}
