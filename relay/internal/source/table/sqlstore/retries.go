package sqlstore

import (
	"maps"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// Retry is the retry state of one row.
type Retry struct {
	Row      event.RowID
	Dead     bool
	Due      time.Time // by the relay's clock; zero if the table stores it
	Attempts int
}

// State returns StateDead or StateFailed.
func (r Retry) State() event.State {
	if r.Dead {
		return event.StateDead
	}
	return event.StateFailed
}

// Retries keeps the retry state of a table without a status column while the relay runs.
// The zero value is ready to use.
type Retries struct {
	mu   sync.Mutex
	rows map[event.RowID]Retry
}

// Record applies an outcome. A row that is released unsent keeps its state.
func (m *Retries) Record(o *event.Outcome, tableStoresDue bool) {
	id := o.Row
	m.mu.Lock()
	defer m.mu.Unlock()
	switch o.State {
	case event.StateSent:
		delete(m.rows, id)
	case event.StateFailed, event.StateDead:
		r := Retry{Row: o.Row, Dead: o.State == event.StateDead, Attempts: m.rows[id].Attempts}
		if o.Attempt {
			r.Attempts++
		}
		if !tableStoresDue {
			r.Due = time.Now().Add(o.RetryAfter)
		}
		if m.rows == nil {
			m.rows = map[event.RowID]Retry{}
		}
		m.rows[id] = r
	}
}

// Get returns the state of a failed or dead row.
func (m *Retries) Get(id event.RowID) (Retry, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	r, ok := m.rows[id]
	return r, ok
}

// State returns StateNew for a row that has not failed.
func (m *Retries) State(id event.RowID) event.State {
	if r, ok := m.Get(id); ok {
		return r.State()
	}
	return event.StateNew
}

// Snapshot returns a copy of all states.
func (m *Retries) Snapshot() map[event.RowID]Retry {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.rows)
}

// Forget drops the rows for which gone is true.
func (m *Retries) Forget(gone func(id event.RowID) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.rows, func(id event.RowID, _ Retry) bool { return gone(id) })
}

// ByState returns the value for Admin.Remembered.
func (m *Retries) ByState() map[event.State][]string {
	ids := map[event.State][]string{}
	for _, r := range m.Snapshot() {
		ids[r.State()] = append(ids[r.State()], string(r.Row))
	}
	return ids
}
