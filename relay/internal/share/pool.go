package share

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// LockWait is how long a statement on a shared connection may wait for a table lock.
const LockWait = time.Second

const (
	// perOutbox connections let an outbox read while both of its flows mark.
	perOutbox = 3
	// An outbox that held a connection for slowAfter counts as slow for slowFor.
	slowAfter = LockWait * 9 / 10
	slowFor   = 10 * time.Second
)

// Queue admits outboxes to a shared pool in the order of their arrival. No outbox gets more than three connections,
// and the slow ones together get half of the pool, so locked tables cannot starve the others.
type Queue struct{ all, slow chan struct{} }

// NewQueue returns the queue of a pool with so many connections.
func NewQueue(connections int) *Queue {
	return &Queue{all: make(chan struct{}, connections), slow: make(chan struct{}, max(1, connections/2))}
}

// Quota is one outbox's part of a pool. A nil Quota admits everything.
type Quota struct {
	queue     *Queue
	own       chan struct{}
	slowUntil atomic.Pointer[time.Time]
}

// Quota returns a part for another outbox.
func (q *Queue) Quota() *Quota { return &Quota{queue: q, own: make(chan struct{}, perOutbox)} }

type commonKey struct{}

// ForAll marks a statement that serves several outboxes. It is not charged to the one that lends its store.
func ForAll(ctx context.Context) context.Context { return context.WithValue(ctx, commonKey{}, true) }

// Enter waits until the outbox may take a connection. Call leave once, after returning it.
func (q *Quota) Enter(ctx context.Context) (leave func(), err error) {
	if q == nil {
		return func() {}, nil
	}
	if ctx.Value(commonKey{}) != nil {
		return take(ctx, q.queue.all)
	}
	slots := []chan struct{}{q.own, q.queue.all}
	if until := q.slowUntil.Load(); until != nil && time.Now().Before(*until) {
		slots = []chan struct{}{q.own, q.queue.slow, q.queue.all}
	}
	free, err := take(ctx, slots...)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	return func() {
		if now := time.Now(); now.Sub(began) >= slowAfter {
			q.slowUntil.Store(new(now.Add(slowFor)))
		}
		free()
	}, nil
}

// take takes a slot of each semaphore, or none.
func take(ctx context.Context, semaphores ...chan struct{}) (free func(), err error) {
	taken := 0
	free = func() {
		for _, s := range semaphores[:taken] {
			<-s
		}
	}
	for _, s := range semaphores {
		select {
		case s <- struct{}{}:
			taken++
		case <-ctx.Done():
			free()
			return nil, fmt.Errorf("wait for a shared database connection: %w", ctx.Err())
		}
	}
	return free, nil
}
