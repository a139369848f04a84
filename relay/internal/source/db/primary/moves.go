package primary

import (
	"errors"
	"sync/atomic"
)

// ErrMoved is what Moves.Check returns.
var ErrMoved = errors.New("another database server has taken over")

// Moves notices a failover that caused no error, because a pool replaced its dead connections silently. The new server may
// have given the row ids of events in flight to other events. One failed read makes the relay check for that.
type Moves struct {
	server atomic.Int64 // the last id seen, plus one
	moved  atomic.Bool
}

// Observe records which server has answered a read. Its id must not be negative.
func (m *Moves) Observe(id int64) {
	if last := m.server.Swap(id + 1); last != 0 && last != id+1 {
		m.moved.Store(true)
	}
}

// Check fails once after a move, if rows are in flight.
func (m *Moves) Check(busy bool) error {
	if m.moved.Load() && m.moved.Swap(false) && busy {
		return ErrMoved
	}
	return nil
}
