package sqlstore

import (
	"maps"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/engine"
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

// Retries keeps the retry state of a table without a status column while the relay runs.
// The zero value is ready to use.
type Retries struct {
	mu   sync.Mutex
	rows map[relay.RowID]Retry
}

// Record applies an outcome. A row that is released unsent keeps its state.
func (m *Retries) Record(o *relay.Outcome, tableStoresDue bool) {
	id := o.Row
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
			m.rows = map[relay.RowID]Retry{}
		}
		m.rows[id] = r
	}
}

// Get returns the state of a failed or dead row.
func (m *Retries) Get(id relay.RowID) (Retry, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, ok := m.rows[id]
	return r, ok
}

// State returns StateNew for a row that has not failed.
func (m *Retries) State(id relay.RowID) relay.State {
	if r, ok := m.Get(id); ok {
		return r.State()
	}
	return relay.StateNew
}

// Snapshot returns a copy of all states.
func (m *Retries) Snapshot() map[relay.RowID]Retry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.rows)
}

// Forget drops the rows for which gone is true.
func (m *Retries) Forget(gone func(id relay.RowID) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.rows, func(id relay.RowID, _ Retry) bool { return gone(id) })
}

// ByState returns the value for Admin.Remembered.
func (m *Retries) ByState() map[relay.State][]string {
	ids := map[relay.State][]string{}
	for _, r := range m.Snapshot() {
		ids[r.State()] = append(ids[r.State()], string(r.Row))
	}
	return ids
}
