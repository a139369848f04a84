// Package share lets the outboxes of one process use the same connections and memory. The process puts a Set into
// the context with which it opens and runs them. Without a Set, every resource is private.
//
// It cannot be an argument, because it has to pass through released signatures such as engine.Relay.Run and each
// database's TableAccess.
package share

import (
	"context"
	"reflect"
	"sync"
	"time"
)

// Set is the shared resources of a process.
type Set struct {
	// Connections is the size of each shared database pool.
	Connections int
	Memory      Memory

	mu        sync.Mutex
	resources map[resourceKey]*resource
}

type resourceKey struct {
	of  reflect.Type
	key string
}

type resource struct {
	value any
	close func()
	users int
}

type setKey struct{}

// With returns a context whose outboxes share the set.
func With(ctx context.Context, s *Set) context.Context { return context.WithValue(ctx, setKey{}, s) }

// From returns nil for an outbox that has its process to itself.
func From(ctx context.Context) *Set {
	s, _ := ctx.Value(setKey{}).(*Set)
	return s
}

// Get returns the resource of type T with that key, and opens it for its first user. The last release closes it.
// open must not block.
func Get[T any](ctx context.Context, key string, open func() (value T, close func(), err error)) (value T, release func(), err error) {
	s := From(ctx)
	if s == nil {
		s = new(Set)
	}
	k := resourceKey{reflect.TypeFor[T](), key}
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.resources[k]
	if r == nil {
		r = new(resource)
		if r.value, r.close, err = open(); err != nil {
			return value, nil, err
		}
		if s.resources == nil {
			s.resources = map[resourceKey]*resource{}
		}
		s.resources[k] = r
	}
	r.users++
	return r.value.(T), sync.OnceFunc(func() {
		s.mu.Lock()
		r.users--
		last := r.users == 0
		if last {
			delete(s.resources, k)
		}
		s.mu.Unlock()
		if last {
			r.close()
		}
	}), nil
}

// Interval is the time between runs of a periodic task, which is longer where many outboxes each have one.
func Interval(ctx context.Context, alone time.Duration) time.Duration {
	if From(ctx) != nil {
		return 4 * alone
	}
	return alone
}
