package registry

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

const (
	// refreshAfter is how soon a subject's new version is used.
	refreshAfter = time.Minute
	// recheckAfter is how long documents that do not fit share one lookup of their subject.
	recheckAfter = 250 * time.Millisecond
	// retryAfter is how long a failure is remembered, so that a batch does not make a request for every event.
	retryAfter = 2 * time.Second
	forever    = math.MaxInt64

	maxCached = 10_000
)

// cache is a concurrent map that is emptied when it is full.
type cache[K comparable, V any] struct {
	mu      sync.RWMutex
	entries map[K]V
}

func (c *cache[K, V]) get(key K) V {
	c.mu.RLock()
	defer c.mu.RUnlock()
	return c.entries[key]
}

func (c *cache[K, V]) put(key K, value V) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil || len(c.entries) >= maxCached {
		c.entries = map[K]V{}
	}
	c.entries[key] = value
}

// lookup is the result of asking the registry. It is not modified once it is cached.
type lookup struct {
	at      time.Time
	failure *event.Failure
	// stale says why the registry may have versions that are not listed here. No event is rejected meanwhile.
	stale *event.Failure

	versions   []*schema                 // newest first
	candidates *cache[string, []*schema] // by event type

	id     int    // of a derived schema
	prefix []byte // of a derived schema: its branch of a nullable union
}

func (l *lookup) youngerThan(maxAge time.Duration) bool {
	switch {
	case l == nil:
		return false
	case l.failure != nil:
		maxAge = retryAfter
	case l.stale != nil:
		maxAge = max(maxAge, retryAfter)
	}
	return time.Since(l.at) < maxAge
}

// cached returns a lookup that is younger than maxAge, or makes one. During an outage, an older one stays in use.
func cached[K comparable](r *Registry, c *cache[K, *lookup], key K, maxAge time.Duration, ask func(context.Context) *lookup) *lookup {
	if l := c.get(key); l.youngerThan(maxAge) {
		return l
	}
	r.asking.Lock()
	defer r.asking.Unlock()
	old := c.get(key)
	if old.youngerThan(maxAge) {
		return old
	}
	l := r.outage
	if !l.youngerThan(retryAfter) {
		ctx, cancel := context.WithTimeout(context.Background(), requestTimeout)
		defer cancel()
		defer r.transport.CloseIdleConnections() // Lookups are rare, and a Registry is never closed.
		l = ask(ctx)
		l.at = time.Now()
	}
	if failure := l.failure; failure != nil && failure.Class == event.ClassUnavailable {
		if failure.Code == codeUnavailable { // A denial may concern one subject only.
			r.outage = l
		}
		if old != nil && old.failure == nil {
			l = new(*old)
			l.at, l.stale = time.Now(), failure
			if old.stale == nil && r.o.Warn != nil {
				r.o.Warn("using cached schemas: "+failure.Text, failure.Hint)
			}
		}
	}
	c.put(key, l)
	return l
}
