// Package share lets the outboxes of one process use the same connections and memory. The process passes a Set to all
// that it opens for them. With a nil Set, every resource is private.
package share

import (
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

// Get returns the resource of type T with that key, and opens it for its first user. The last release closes it.
// open must not block.
func Get[T any](s *Set, key string, open func() (value T, close func(), err error)) (value T, release func(), err error) {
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
func (s *Set) Interval(alone time.Duration) time.Duration {
	if s != nil {
		return 4 * alone
	}
	return alone
}
