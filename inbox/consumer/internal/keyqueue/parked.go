package keyqueue

import "sync"

// MaxParkedKeys bounds the memory of a ParkedKeys. Beyond it, every key counts as possibly parked.
const MaxParkedKeys = 10_000

// ParkedKeys holds the keys of a partition that may have an event in a retry or dead-letter topic. Only the partition's
// owner parks its events, so a key that is absent needs no lookup. It is safe for concurrent use.
type ParkedKeys struct {
	mu   sync.Mutex
	all  bool
	keys map[string]bool
}

// Set records whether a key has a parked event.
func (p *ParkedKeys) Set(key string, parked bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.all || !parked:
		delete(p.keys, key)
	case p.keys == nil:
		p.keys = map[string]bool{key: true}
	case len(p.keys) == MaxParkedKeys:
		p.all, p.keys = true, nil
	default:
		p.keys[key] = true
	}
}

// MayHave reports whether the key must be looked up in the table of parked events.
func (p *ParkedKeys) MayHave(key string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.all || p.keys[key]
}
