package share

import "sync/atomic"

// What all outboxes of a process may have in flight is twice this: one half is divided evenly among them, and the
// other goes to whichever has a backlog.
const (
	halfEvents = 36_000
	halfBytes  = 48 << 20
)

// Memory bounds the events that the outboxes of a process have read and not yet settled.
type Memory struct {
	outboxes      atomic.Int64
	events, bytes atomic.Int64 // taken from the common half
}

// Account is one outbox's use of Memory. Its caller serializes the calls.
type Account struct {
	m             *Memory
	events, bytes int64 // taken from the common half
}

// Open adds an outbox.
func (m *Memory) Open() *Account {
	m.outboxes.Add(1)
	return &Account{m: m}
}

// Close removes the outbox and returns what it had taken.
func (a *Account) Close() {
	a.Claim(0, 0)
	a.m.outboxes.Add(-1)
}

// Guaranteed is what the outbox can claim whatever the others do.
func (a *Account) Guaranteed() (events int, bytes int64) {
	n := max(a.m.outboxes.Load(), 1)
	return int(max(halfEvents/n, 1)), halfBytes / n
}

// Claim replaces the outbox's claim, and returns how much of the new one is granted.
func (a *Account) Claim(events int, bytes int64) (int, int64) {
	ownEvents, ownBytes := a.Guaranteed()
	return int(claim(&a.m.events, &a.events, int64(events), int64(ownEvents), halfEvents)), claim(&a.m.bytes, &a.bytes, bytes, ownBytes, halfBytes)
}

// claim grants up to own, plus what is left of the common size.
func claim(common *atomic.Int64, taken *int64, wanted, own, size int64) (granted int64) {
	for {
		used := common.Load()
		others := used - *taken
		if extra := min(max(wanted-own, 0), size-others); common.CompareAndSwap(used, others+extra) {
			*taken = extra
			return min(wanted, own+extra)
		}
	}
}
