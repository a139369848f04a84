// Package locksession keeps the database session that holds table locks. All outboxes of a process on one database
// use the same session, and one statement checks all their locks. If it ends, each is told.
package locksession

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/task"
)

// Driver is a database's part. C is its connection, which is never used by two goroutines at once.
type Driver[C any] struct {
	Dial func(context.Context) (C, error)
	// Ask evaluates SQL conditions in one statement.
	Ask func(ctx context.Context, conn C, conditions []string) ([]bool, error)
	// Broken reports whether the session must count as ended after an error.
	Broken func(C) bool
	Close  func(C)
	// The locks are checked at intervals of Every. Timeout bounds a check or an unlock.
	Every, Timeout time.Duration
}

// Session is one user's handle on a session, which connects when a lock is first tried and again after it has ended.
type Session[C any] struct {
	*keeper[C]
	release func()
}

// keeper runs everything that uses the connection in one goroutine. A caller's context never reaches the driver,
// which would close the connection under everybody else.
type keeper[C any] struct {
	Driver[C]
	life  context.Context
	tasks chan func()
	check chan struct{}

	refused atomic.Pointer[error] // why the last attempt to connect failed, if it did

	conn      C
	connected bool
	locks     []*Lock[C]
}

// Lock is a lock that is held.
type Lock[C any] struct {
	// Invalid is a SQL condition that becomes true when the lock no longer protects the table.
	Invalid string
	Unlock  func(context.Context, C) error

	keeper      *keeper[C]
	lost        chan struct{}
	invalidated bool
}

// Open returns the session of a key. It does not connect.
func Open[C any](ctx context.Context, shared *share.Set, key string, d Driver[C]) *Session[C] {
	k, release, _ := share.Get(shared, key, func() (*keeper[C], func(), error) {
		life, end := context.WithCancel(context.WithoutCancel(ctx))
		k := &keeper[C]{Driver: d, life: life, tasks: make(chan func()), check: make(chan struct{}, 1)}
		var running sync.WaitGroup
		running.Go(k.run)
		return k, func() { end(); running.Wait() }, nil
	})
	return &Session[C]{k, release}
}

// Close ends the session if this was its last user.
func (s *Session[C]) Close() { s.release() }

// Check has the locks checked now.
func (s *Session[C]) Check() { task.Signal(s.check) }

// Try calls take, which returns nil if the lock is not free. After an error, take must hold nothing unless the
// session is Broken.
func (s *Session[C]) Try(ctx context.Context, take func(context.Context, C) (*Lock[C], error)) (*Lock[C], error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	type result struct {
		lock *Lock[C]
		err  error
	}
	done := make(chan result)
	task := func() {
		lock, err := s.try(take)
		select {
		case done <- result{lock, err}:
		case <-ctx.Done():
			s.drop(lock)
		}
	}
	select {
	case s.tasks <- task:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	select {
	case r := <-done:
		return r.lock, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (k *keeper[C]) try(take func(context.Context, C) (*Lock[C], error)) (lock *Lock[C], err error) {
	if !k.connected {
		if k.conn, err = k.Dial(k.life); err != nil {
			k.refused.Store(new(err))
			return nil, err
		}
		k.refused.Store(nil)
		k.connected = true
	}
	if lock, err = take(k.life, k.conn); err != nil && k.Broken(k.conn) {
		k.disconnect()
	}
	if err != nil || lock == nil {
		return nil, err
	}
	lock.keeper, lock.lost = k, make(chan struct{})
	k.locks = append(k.locks, lock)
	return lock, nil
}

// Lost is closed when the lock is no longer held.
func (l *Lock[C]) Lost() <-chan struct{} { return l.lost }

// Invalidated reports, once the lock is lost, whether that was for its condition rather than the end of the session.
func (l *Lock[C]) Invalidated() bool { return l.invalidated }

// Release unlocks. If the server is silent, it returns after a second and finishes in the background.
func (l *Lock[C]) Release() {
	k := l.keeper
	go func() {
		select {
		case k.tasks <- func() { k.drop(l) }:
		case <-l.lost:
		}
	}()
	select {
	case <-l.lost:
	case <-time.After(time.Second):
	}
}

func (k *keeper[C]) run() {
	defer k.disconnect()
	tick := time.NewTicker(k.Every)
	defer tick.Stop()
	for {
		select {
		case <-k.life.Done():
			return
		case task := <-k.tasks:
			task()
		case <-tick.C:
			k.validate(slices.Clone(k.locks))
		case <-k.check:
			k.validate(slices.Clone(k.locks))
		}
	}
}

// validate also keeps a session without locks from timing out.
func (k *keeper[C]) validate(locks []*Lock[C]) {
	if !k.connected {
		return
	}
	conditions := []string{"false"}
	for _, l := range locks {
		conditions = append(conditions, l.Invalid)
	}
	ctx, cancel := context.WithTimeout(k.life, k.Timeout)
	defer cancel()
	invalid, err := k.Ask(ctx, k.conn, conditions)
	switch {
	case err == nil:
		for i, l := range locks {
			if invalid[i+1] && k.connected {
				l.invalidated = true
				k.drop(l)
			}
		}
	case k.Broken(k.conn):
		k.disconnect()
	case len(locks) > 1: // one table's error, such as a revoked privilege, must not hide the others' answers
		k.validate(locks[:len(locks)/2])
		k.validate(locks[len(locks)/2:])
	}
}

// drop unlocks. If that fails it ends the session, since the lock would otherwise outlive its holder.
func (k *keeper[C]) drop(l *Lock[C]) {
	i := slices.Index(k.locks, l)
	if i < 0 {
		return
	}
	ctx, cancel := context.WithTimeout(k.life, k.Timeout)
	defer cancel()
	if l.Unlock(ctx, k.conn) != nil {
		k.disconnect()
		return
	}
	k.locks = slices.Delete(k.locks, i, i+1)
	close(l.lost)
}

func (k *keeper[C]) disconnect() {
	for _, l := range k.locks {
		close(l.lost)
	}
	if k.connected {
		k.Close(k.conn)
	}
	k.locks, k.connected = nil, false
}
