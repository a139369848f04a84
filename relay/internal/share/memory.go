package share

import (
	"context"
	"runtime"
	"slices"
	"sync"
	"time"
)

// What the outboxes of a process may have in flight: a part that is divided evenly among them, and a common part.
const (
	dividedEvents, commonEvents = 12_000, 18_000
	dividedBytes, commonBytes   = 32 << 20, 48 << 20
)

const (
	drainTurn = 2 * time.Second
	// turnPatience keeps a waiting outbox moving, well within the time after which it would count as stalled.
	turnPatience = 10 * time.Second
)

// Memory bounds the events that the outboxes of a process have read and not yet settled.
//
// Outboxes with a backlog take turns at the common part. A few that send full batches drain several times as fast as
// many that send small ones, because each transaction has a fixed cost.
type Memory struct {
	mu            sync.Mutex
	outboxes      int64
	events, bytes int64 // taken from the common part
	draining      int
	waiting       []*Account
}

// Account is one outbox's use of Memory.
type Account struct {
	m             *Memory
	events, bytes int64       // taken from the common part
	turn          *time.Timer // ends it; nil without a turn
	lastTurn      time.Time
	granted       chan struct{}
}

// Open adds an outbox.
func (m *Memory) Open() *Account {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.outboxes++
	return &Account{m: m, granted: make(chan struct{}, 1)}
}

// Close removes the outbox and returns what it had taken.
func (a *Account) Close() {
	a.EndTurn()
	a.Claim(0, 0)
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	a.m.outboxes--
}

// Guaranteed is what the outbox can claim whatever the others do.
func (a *Account) Guaranteed() (events int, bytes int64) {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	return int(max(dividedEvents/a.m.outboxes, 1)), dividedBytes / a.m.outboxes
}

// Claim replaces the outbox's claim, and returns how much of the new one is granted. Only during a turn can it grow
// beyond what is guaranteed.
func (a *Account) Claim(events int, bytes int64) (int, int64) {
	ownEvents, ownBytes := a.Guaranteed()
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	claim := func(common, taken *int64, wanted, own, size int64) (granted int64) {
		*common -= *taken
		if a.turn != nil {
			*taken = size - *common
		}
		*taken = min(*taken, max(wanted-own, 0))
		*common += *taken
		return min(wanted, own+*taken)
	}
	return int(claim(&a.m.events, &a.events, int64(events), int64(ownEvents), commonEvents)), claim(&a.m.bytes, &a.bytes, bytes, ownBytes, commonBytes)
}

// AwaitTurn returns once the outbox has a turn, or has waited for long enough to go on with its guaranteed share.
// The outbox whose last turn is the longest ago goes first.
func (a *Account) AwaitTurn(ctx context.Context) {
	m := a.m
	m.mu.Lock()
	if a.turn == nil && !slices.Contains(m.waiting, a) {
		m.waiting = append(m.waiting, a)
		m.grant()
	}
	select {
	case <-a.granted: // of an earlier turn, or of this one
	default:
	}
	has := a.turn != nil
	m.mu.Unlock()
	if !has {
		select {
		case <-a.granted:
		case <-time.After(turnPatience):
		case <-ctx.Done():
		}
	}
}

// EndTurn is for an outbox that has no backlog any more.
func (a *Account) EndTurn() {
	a.m.mu.Lock()
	defer a.m.mu.Unlock()
	a.m.waiting = slices.DeleteFunc(a.m.waiting, func(other *Account) bool { return other == a })
	a.endTurn(a.turn)
}

// endTurn must be called with the lock held.
func (a *Account) endTurn(turn *time.Timer) {
	if turn == nil || turn != a.turn {
		return
	}
	turn.Stop()
	a.turn = nil
	a.m.draining--
	a.m.grant()
}

// grant must be called with the lock held.
func (m *Memory) grant() {
	for len(m.waiting) > 0 && m.draining < min(max(runtime.GOMAXPROCS(0), 2), 4) {
		next := slices.MinFunc(m.waiting, func(a, b *Account) int { return a.lastTurn.Compare(b.lastTurn) })
		m.waiting = slices.DeleteFunc(m.waiting, func(a *Account) bool { return a == next })
		m.draining++
		var turn *time.Timer
		turn = time.AfterFunc(drainTurn, func() { // also for an outbox that is stuck
			m.mu.Lock()
			defer m.mu.Unlock()
			next.endTurn(turn)
		})
		next.turn, next.lastTurn = turn, time.Now()
		select {
		case next.granted <- struct{}{}:
		default:
		}
	}
}
