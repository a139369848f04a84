// Package attempts counts how a relay's own work ends, and tells when it keeps failing.
package attempts

import "sync/atomic"

// Kind is a part of the work. Each is judged alone, since reads go on succeeding while sends fail.
type Kind int

// The kinds of work.
const (
	Read Kind = iota
	Send      // It includes encoding. An event that is rejected for a reason of its own counts neither way.
	Mark
	FollowLog
	Takeover
	kinds
)

// Counter is safe for concurrent use. A nil Counter counts nothing.
type Counter struct {
	failed, succeeded [kinds]atomic.Uint64
}

// Failed counts a failure that another relay might not have.
func (c *Counter) Failed(k Kind) {
	if c != nil {
		c.failed[k].Add(1)
	}
}

// Succeeded counts a success.
func (c *Counter) Succeeded(k Kind) {
	if c != nil {
		c.succeeded[k].Add(1)
	}
}

// Totals is a reading of counters.
type Totals [kinds]struct{ failed, succeeded uint64 }

// Sum reads the counters of a relay's parts.
func Sum(counters ...*Counter) (t Totals) {
	for _, c := range counters {
		if c == nil {
			continue
		}
		for k := range t {
			t[k].failed += c.failed[k].Load()
			t[k].succeeded += c.succeeded[k].Load()
		}
	}
	return t
}
