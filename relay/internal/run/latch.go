package run

import (
	"context"
	"sync"

	"github.com/postrider/postrider/relay/internal/task"
)

// latch opens once and stays open. Work that only HTTP clients need waits for one, because a service may ask for
// the handler at any time.
type latch struct {
	opened chan struct{}
	open   func()
}

func newLatch() *latch {
	opened := make(chan struct{})
	return &latch{opened: opened, open: sync.OnceFunc(func() { close(opened) })}
}

func (l *latch) isOpen() bool {
	select {
	case <-l.opened:
		return true
	default:
		return false
	}
}

// then returns a task that runs next once the latch is open.
func (l *latch) then(next task.Task) task.Task {
	return func(ctx context.Context) {
		select {
		case <-l.opened:
			next(ctx)
		case <-ctx.Done():
		}
	}
}
