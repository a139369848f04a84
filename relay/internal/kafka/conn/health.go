package conn

import (
	"cmp"
	"slices"
)

// Health is what a sink knows of its cluster without asking it.
type Health struct {
	Unanswered int      // partitions with an outstanding response
	Bytes      int64    // of the records that wait for one
	Topics     []string // of the partitions whose response is overdue; at most 10
	// Trouble is why connections fail: set by a failed attempt, cleared by one that succeeds. A network
	// failure is also cleared when the broker answers on an open connection. It is also set while a broker keeps
	// closing the connection on a request. It is a Diagnosis, or nil.
	Trouble error
}

// Trouble returns Health.Trouble.
func (c *Conn) Trouble() error { return cmp.Or(c.ConnectError(), c.requestError()) }

// Stalled reports whether a partition's response is overdue.
func (h Health) Stalled() bool { return len(h.Topics) > 0 }

// WithTopic adds a name to the sorted list of Health.Topics, unless that is full.
func WithTopic(topics []string, name string) []string {
	if i, listed := slices.BinarySearch(topics, name); !listed && len(topics) < 10 {
		return slices.Insert(topics, i, name)
	}
	return topics
}
