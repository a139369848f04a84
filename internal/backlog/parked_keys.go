package backlog

import (
	"maps"
	"sync"
	"time"
)

const (
	// MaxParkedKeys bounds the memory of a ParkedKeys. Beyond it, every key counts as possibly parked.
	MaxParkedKeys = 10_000
	// ParkedKeysLast is how long a load holds. A key that another member has parked can move here when its topic grows.
	ParkedKeysLast = 5 * time.Second
)

// ParkedKeys holds the keys of a topic that may have an event in a retry or dead-letter topic, so that the others need no
// lookup. It is safe for concurrent use.
type ParkedKeys struct {
	mu      sync.Mutex
	keys    map[string]time.Time // When each was added, or zero if it was loaded.
	all     bool
	loaded  time.Time
	expired time.Time // Loads that began until then do not count.
	loading int
}

// Add records a key whose parked row has been committed.
func (p *ParkedKeys) Add(key string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.keys == nil {
		p.keys = map[string]time.Time{}
	}
	p.keys[key] = time.Now()
}

// MayHave reports whether the key must be looked up in the table of parked events. Loads from before since do not count.
func (p *ParkedKeys) MayHave(key string, since time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, found := p.keys[key]
	return found || p.all || p.stale(since)
}

// Overflows reports whether there are too many keys to remember, so that MayHave is true for all.
func (p *ParkedKeys) Overflows() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.all
}

func (p *ParkedKeys) stale(since time.Time) bool {
	return time.Since(p.loaded) > ParkedKeysLast || !p.loaded.After(p.expired) || p.loaded.Before(since)
}

// Expire makes every key count as possibly parked until the next load.
func (p *ParkedKeys) Expire() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.expired = time.Now()
}

// Refresh calls Load if the keys are stale and no load is under way.
func (p *ParkedKeys) Refresh(since time.Time, read func() ([]string, error)) error {
	p.mu.Lock()
	due := p.stale(since) && p.loading == 0
	if p.mu.Unlock(); !due {
		return nil
	}
	return p.Load(read)
}

// Load replaces the keys with those that read returns, and those that were added while it ran.
func (p *ParkedKeys) Load(read func() ([]string, error)) error {
	p.mu.Lock()
	p.loading++
	p.mu.Unlock()
	began := time.Now()
	keys, err := read()
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.loading--; err != nil || began.Before(p.loaded) {
		return err
	}
	fresh := map[string]time.Time{}
	if p.all = len(keys) > MaxParkedKeys; !p.all {
		for _, key := range keys {
			fresh[key] = time.Time{}
		}
	}
	maps.DeleteFunc(p.keys, func(_ string, added time.Time) bool { return added.Before(began) })
	maps.Copy(fresh, p.keys)
	p.keys, p.loaded = fresh, began
	return nil
}
