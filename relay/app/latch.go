package app

import (
	"context"
	"sync"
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

// wait reports whether the latch opened before ctx ended.
func (l *latch) wait(ctx context.Context) bool {
	select {
	case <-l.opened:
		return true
	case <-ctx.Done():
		return false
	}
}
