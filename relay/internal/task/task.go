// Package task runs and paces background work.
package task

import (
	"context"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// Retries wait FirstWait, and then twice as long each time up to LongestWait. That is short enough for a relay to work
// within 5 seconds of a server's return.
const (
	FirstWait   = 250 * time.Millisecond
	LongestWait = 4 * time.Second
)

// Task works until it is done or its context ends.
type Task = func(context.Context)

// Guard is a Task that returns an error if other work must stop.
type Guard = func(context.Context) error

// Background runs each task in a goroutine. stop cancels their context and waits for them.
func Background(ctx context.Context, tasks ...Task) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for _, task := range tasks {
		running.Go(func() { task(ctx) })
	}
	return func() {
		cancel()
		running.Wait()
	}
}

// Guarded runs the guards that are not nil. It returns a context that ends with their first error as its cause.
func Guarded(ctx context.Context, guards ...Guard) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	running, ctx := errgroup.WithContext(ctx)
	for _, guard := range guards {
		if guard != nil {
			running.Go(func() error { return guard(ctx) })
		}
	}
	return ctx, func() {
		cancel()
		_ = running.Wait()
	}
}

// Repeat returns a Task that calls step after a first pause, and again after each pause that step returns.
func Repeat(first time.Duration, step func(context.Context) time.Duration) Task {
	return func(ctx context.Context) {
		for pause := first; Sleep(ctx, pause); {
			pause = step(ctx)
		}
	}
}

// Sleep waits for d, and returns false as soon as ctx ends.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Signal wakes the receiver of a channel with a buffer of one. It never blocks, and signals that are not yet received merge.
func Signal(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
