package share

import (
	"context"
	"sync"
	"time"
)

const (
	// atOnce tasks of one kind run side by side.
	atOnce = 2
	// longestTurn keeps a task that hangs, such as one on a locked table, from holding up the rest.
	longestTurn = 3 * time.Second
)

type turns chan struct{}

// Turn staggers tasks that open connections of their own, and waits until one with that key may begin. It returns at
// once without a Set, or when ctx ends.
func (s *Set) Turn(ctx context.Context, key string) (done func()) {
	t, release, _ := Get(s, key, func() (turns, func(), error) { return make(turns, atOnce), func() {}, nil })
	free, err := take(ctx, t)
	if err != nil {
		return release
	}
	free = sync.OnceFunc(free)
	overdue := time.AfterFunc(longestTurn, free)
	return func() {
		overdue.Stop()
		free()
		release()
	}
}
