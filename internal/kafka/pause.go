package kafka

import "time"

// Pause keeps workers from taking new batches. Fetching continues until the buffer is full, so the lag stays current.
func (m *Member) Pause() {
	now := time.Now()
	if m.pausedAt.CompareAndSwap(nil, &now) {
		m.Log.Info("consumer paused; it keeps its partitions, and running handlers finish")
	}
}

// Resume ends a pause.
func (m *Member) Resume() {
	if since := m.pausedAt.Swap(nil); since != nil {
		m.Log.Info("consumer resumed", "after", time.Since(*since).Round(time.Millisecond))
		for _, p := range m.Owned() {
			p.locked(p.startWorkers)
		}
	}
}

// PausedAt returns when the member was paused, or nil if it is not.
func (m *Member) PausedAt() *time.Time { return m.pausedAt.Load() }
