package sqlstore

import (
	"maps"
	"sync"
	"time"

	"github.com/postrider/postrider/relay"
)

// Retry is the retry state of one row.
type Retry struct {
	Row      relay.RowID
	Dead     bool
	Due      time.Time // by the relay's clock; zero if the table stores it
	Attempts int
}

// State returns StateDead or StateFailed.
func (r Retry) State() relay.State {
	if r.Dead {
		return relay.StateDead
	}
	return relay.StateFailed
}

// Retries keeps the retry state of a table without a status column while the relay runs. K is the store's form
// of a row id. The zero value is ready to use.
type Retries[K comparable] struct {
	mu   sync.Mutex
	rows map[K]Retry
}

// Record applies an outcome. A row that is released unsent keeps its state.
func (m *Retries[K]) Record(id K, o *relay.Outcome, tableStoresDue bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch o.State {
	case relay.StateSent:
		delete(m.rows, id)
	case relay.StateFailed, relay.StateDead:
		r := Retry{Row: o.Row, Dead: o.State == relay.StateDead, Attempts: m.rows[id].Attempts}
		if o.Attempt {
			r.Attempts++
		}
		if !tableStoresDue {
			r.Due = time.Now().Add(o.RetryAfter)
		}
		if m.rows == nil {
			m.rows = map[K]Retry{}
		}
		m.rows[id] = r
	}
}

// Get returns the state of a failed or dead row.
func (m *Retries[K]) Get(id K) (Retry, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, ok := m.rows[id]
	return r, ok
}

// Snapshot returns a copy of all states.
func (m *Retries[K]) Snapshot() map[K]Retry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.rows)
}

// Forget drops the rows for which gone is true.
func (m *Retries[K]) Forget(gone func(id K) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.rows, func(id K, _ Retry) bool { return gone(id) })
}

// ByState returns the value for Admin.Remembered.
func (m *Retries[K]) ByState() map[relay.State][]string {
	ids := map[relay.State][]string{}
	for _, r := range m.Snapshot() {
		ids[r.State()] = append(ids[r.State()], string(r.Row))
	}
	return ids
}
