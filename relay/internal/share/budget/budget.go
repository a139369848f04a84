// Package budget bounds how much the relay holds in memory. A Budget limits the events between read and mark, a Queue
// holds those that wait for a sender, and a Ramp limits those in one transaction.
//
// # Invariants
//
//  1. A read asks for no more than Wait returned, and calls Acquire with what it got, even if that is nothing. Only an
//     event larger than the allowance, which a store returns alone, takes the budget over its limit.
//  2. Whatever was acquired is released exactly once. The caller ensures this.
//  3. Outside a read, a Budget claims only as much shared memory as its events use.
//  4. A Queue keeps its order and has no limit of its own. The Budget bounds it.
//
// # Goroutines
//
// The package starts none. One reader waits for a Budget and one sender takes from a Queue. Any goroutine may release,
// push or observe. A Budget and a Queue each have their own lock.
package budget

import (
	"context"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/task"
)

// Amount is a number of events and their total size.
type Amount struct {
	Events int
	Bytes  int64
}

// Add adds one event of the given size.
func (a *Amount) Add(bytes int64) {
	a.Events++
	a.Bytes += bytes
}

// Budget bounds what has been read and is not settled yet.
type Budget struct {
	limit    Amount
	account  *share.Account // It is nil unless other outboxes draw on the same memory.
	released chan struct{}  // It wakes Wait.

	mu      sync.Mutex
	used    Amount
	reading bool // It is true between Wait and Acquire.
}

// New returns an unused budget. The limit should be at least three batches.
func New(limit Amount) *Budget {
	return &Budget{limit: limit, released: make(chan struct{}, 1)}
}

// Limit returns what New was given.
func (b *Budget) Limit() Amount { return b.limit }

// Used returns what has been acquired and not released.
func (b *Budget) Used() Amount {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// Share makes the budget draw on memory that it shares with other outboxes. Call it before the first read.
func (b *Budget) Share(account *share.Account) { b.account = account }

// AwaitTurn waits until an outbox with a backlog may use the shared memory. One without a backlog gives up its turn.
func (b *Budget) AwaitTurn(ctx context.Context, backlog bool) {
	switch {
	case b.account == nil:
	case backlog:
		b.account.AwaitTurn(ctx)
	default:
		b.account.EndTurn()
	}
}

// Wait returns how much may be read, once that is worth a query. It returns false if ctx ends first. It calls heartbeat
// at the start and while it waits, so that waiting for Kafka does not look like a stuck loop.
func (b *Budget) Wait(ctx context.Context, heartbeat func()) (Amount, bool) {
	for {
		heartbeat()
		if free, enough := b.reserve(); enough {
			return free, true
		}
		select {
		case <-b.released:
		case <-time.After(10 * time.Second):
		case <-ctx.Done():
			return Amount{}, false
		}
	}
}

// reserve returns how much is free and whether that is worth a query. If so, shared memory stays claimed until Acquire.
func (b *Budget) reserve() (free Amount, enough bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	allowed := b.limit
	if b.account != nil { // Claim room for one more batch, which is a third of the limit.
		allowed.Events, allowed.Bytes = b.account.Claim(
			min(b.limit.Events, b.used.Events+b.limit.Events/3),
			min(b.limit.Bytes, b.used.Bytes+b.limit.Bytes/3))
	}
	free = Amount{allowed.Events - b.used.Events, allowed.Bytes - b.used.Bytes}
	// A sixth of the limit is half a batch.
	enough = free.Events >= max(1, b.limit.Events/6) && free.Bytes >= max(1, b.limit.Bytes/6)
	if b.account != nil && !enough {
		// A share may be smaller than half a batch, so an outbox also reads while it uses at most half of its own.
		events, bytes := b.account.Guaranteed()
		halfFree := b.used.Events <= min(events, b.limit.Events)/2 && b.used.Bytes <= min(bytes, b.limit.Bytes)/2
		enough = halfFree && free.Events > 0 && free.Bytes > 0
	}
	b.reading = enough
	b.trimClaim()
	return free, enough
}

// Acquire ends a read, and counts what it returned.
func (b *Budget) Acquire(a Amount) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used.Events += a.Events
	b.used.Bytes += a.Bytes
	b.reading = false
	b.trimClaim()
}

// Release gives back what was acquired, and wakes the reader.
func (b *Budget) Release(a Amount) {
	b.mu.Lock()
	b.used.Events -= a.Events
	b.used.Bytes -= a.Bytes
	b.trimClaim()
	b.mu.Unlock()
	task.Signal(b.released)
}

// trimClaim returns the shared memory that no event uses. The caller holds the lock.
func (b *Budget) trimClaim() {
	if b.account != nil && !b.reading {
		b.account.Claim(b.used.Events, b.used.Bytes)
	}
}
