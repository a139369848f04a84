package mysql

import (
	"errors"
	"sync/atomic"
)

// primaryID is the server's id in SQL, or -1 if it is demoted.
const primaryID = "IF(" + demoted + ", -1, @@server_id)"

var errMoved = errors.New("another database server has taken over")

// moves notices a failover that caused no error, because the pool replaced its dead connections silently. The new server may
// have given the row ids of events in flight to other events. One failed read makes the relay check for that.
type moves struct {
	server atomic.Int64 // the last id seen, plus one
	moved  atomic.Bool
}

func (m *moves) observe(id int64) error {
	if id < 0 {
		return errDemoted
	}
	if last := m.server.Swap(id + 1); last != 0 && last != id+1 {
		m.moved.Store(true)
	}
	return nil
}

// CheckMoved fails once after a move, if rows are in flight.
func (s *tableDriver) CheckMoved(busy bool) error {
	if s.moves.moved.Load() && s.moves.moved.Swap(false) && busy {
		return errMoved
	}
	return nil
}
