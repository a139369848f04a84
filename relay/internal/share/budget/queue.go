package budget

import (
	"sync"

	"github.com/postrider/postrider/relay/internal/task"
)

// Sized is an item whose size in bytes is known.
type Sized interface{ Size() int64 }

// Queue holds one flow's events between the reader and the sender. Events that gather during a write go into the next
// write together.
type Queue[T Sized] struct {
	ready chan struct{}

	mu     sync.Mutex
	items  []T
	closed bool
}

// NewQueue returns an empty queue.
func NewQueue[T Sized]() *Queue[T] { return &Queue[T]{ready: make(chan struct{}, 1)} }

// Ready signals after Push and Close. Wait for it when Take has returned nothing.
func (q *Queue[T]) Ready() <-chan struct{} { return q.ready }

// Push appends items. It never blocks.
func (q *Queue[T]) Push(items []T) {
	if len(items) == 0 {
		return
	}
	q.mu.Lock()
	q.items = append(q.items, items...)
	q.mu.Unlock()
	task.Signal(q.ready)
}

// Len returns the number of items that wait.
func (q *Queue[T]) Len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.items)
}

// Reaches reports whether the waiting items have at least the number or the size of an amount.
func (q *Queue[T]) Reaches(a Amount) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := 0; i < len(q.items) && len(q.items) < a.Events && a.Bytes > 0; i++ {
		a.Bytes -= q.items[i].Size()
	}
	return len(q.items) >= a.Events || a.Bytes <= 0
}

// Close says that nothing more will be pushed. The items that wait can still be taken.
func (q *Queue[T]) Close() {
	q.mu.Lock()
	q.closed = true
	q.mu.Unlock()
	task.Signal(q.ready)
}

// Take removes the first items up to the limit, and at least one if there is any. It never blocks. open is false once
// the queue is closed and there is nothing to return.
func (q *Queue[T]) Take(limit Amount) (items []T, open bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := 0
	for n < len(q.items) && n < limit.Events {
		if limit.Bytes -= q.items[n].Size(); limit.Bytes < 0 && n > 0 {
			break
		}
		n++
	}
	items, q.items = q.items[:n:n], q.items[n:]
	if len(q.items) == 0 {
		q.items = nil // An empty slice would keep the taken items in memory.
	}
	return items, n > 0 || !q.closed
}
