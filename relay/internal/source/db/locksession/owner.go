package locksession

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/postrider/postrider/relay/internal/task"
)

// Owner holds a table's lock for a store. The zero value holds nothing.
type Owner[C any] struct {
	away atomic.Bool

	mu      sync.Mutex
	session *Session[C]
	stop    func()
}

// Hold takes over a session and its lock until Release. When the lock is lost, it calls again, which returns the
// lock once more, or nil to give the table up; the returned channel is closed then.
func (o *Owner[C]) Hold(session *Session[C], lock *Lock[C], again func(ctx context.Context, lost *Lock[C]) *Lock[C]) <-chan struct{} {
	o.Release()
	lost := make(chan struct{})
	o.away.Store(false)
	stop := task.Background(context.Background(), func(ctx context.Context) {
		defer session.Close()
		for lock != nil {
			select {
			case <-ctx.Done():
				lock.Release()
				return
			case <-lock.Lost():
			}
			o.away.Store(true)
			lock = again(ctx, lock)
			o.away.Store(lock == nil)
		}
		if ctx.Err() == nil {
			close(lost)
		}
	})
	o.mu.Lock()
	defer o.mu.Unlock()
	o.session, o.stop = session, stop
	return lost
}

// Held reports whether Hold has been called, and Release has not.
func (o *Owner[C]) Held() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.session != nil
}

// Away reports whether the lock is lost at the moment. Another relay may have the table, so nothing may be read.
func (o *Owner[C]) Away() bool { return o.away.Load() }

// Explain adds to lost why the session cannot connect. The cause is only text, so that callers keep waiting for the lock.
func (o *Owner[C]) Explain(lost error) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.session != nil {
		if cause := o.session.refused.Load(); cause != nil {
			return fmt.Errorf("%w: %s", lost, (*cause).Error())
		}
	}
	return lost
}

// Suspect has the lock checked now: what broke another connection may have ended its session too.
func (o *Owner[C]) Suspect() {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.session != nil {
		o.session.Check()
	}
}

// Release gives the lock up. It may be called at any time.
func (o *Owner[C]) Release() {
	o.mu.Lock()
	stop := o.stop
	o.session, o.stop = nil, nil
	o.mu.Unlock()
	if stop != nil {
		stop()
	}
}
