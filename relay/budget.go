package relay

import (
	"context"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/share"
)

// budget bounds what is read and not yet settled, in events and bytes.
type budget struct {
	mu                sync.Mutex
	events, maxEvents int
	bytes, maxBytes   int64
	account           *share.Account // nil unless other outboxes draw on the same memory
	reading           bool           // between wait and take
	changed           chan struct{}  // buffered 1: something was given back
}

func newBudget(events int, bytes int64) *budget {
	return &budget{maxEvents: events, maxBytes: bytes, changed: make(chan struct{}, 1)}
}

// wait returns how much may be read, once that is worth a batch; false when ctx ends first. It calls
// tick at the start and while it waits, so that waiting for Kafka does not look like a stuck loop.
func (b *budget) wait(ctx context.Context, tick func()) (events int, bytes int64, ok bool) {
	for {
		tick()
		b.mu.Lock()
		events, bytes, ok = b.room()
		b.mu.Unlock()
		if ok {
			return events, bytes, true
		}
		select {
		case <-b.changed:
		case <-time.After(10 * time.Second):
		case <-ctx.Done():
			return 0, 0, false
		}
	}
}

// takeTurn waits until an outbox with a backlog may use the memory that it shares with others.
func (b *budget) takeTurn(ctx context.Context, backlog bool) {
	switch {
	case b.account == nil:
	case backlog:
		b.account.AwaitTurn(ctx)
	default:
		b.account.EndTurn()
	}
}

// room returns how much may be read, and whether that is worth a round trip. Shared memory stays claimed until take.
// It must be called with the lock held.
func (b *budget) room() (events int, bytes int64, enough bool) {
	events, bytes = b.maxEvents, b.maxBytes
	if b.account != nil {
		events, bytes = b.account.Claim(min(events, b.events+events/3), min(bytes, b.bytes+bytes/3))
	}
	events, bytes = events-b.events, bytes-b.bytes
	enough = events >= max(1, b.maxEvents/6) && bytes >= max(1, b.maxBytes/6) // half of a batch
	if b.account != nil && !enough {
		ownEvents, ownBytes := b.account.Guaranteed()
		enough = b.events <= min(ownEvents, b.maxEvents)/2 && b.bytes <= min(ownBytes, b.maxBytes)/2 && events > 0 && bytes > 0
	}
	b.reading = enough
	b.settleClaim()
	return events, bytes, enough
}

// settleClaim returns the shared memory that no event uses. It must be called with the lock held.
func (b *budget) settleClaim() {
	if b.account != nil && !b.reading {
		b.account.Claim(b.events, b.bytes)
	}
}

// take ends a read, whatever it has found.
func (b *budget) take(evs []*Event) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.events += len(evs)
	for _, e := range evs {
		b.bytes += e.Size()
	}
	b.reading = false
	b.settleClaim()
}

// give returns an event's share, once.
func (b *budget) give(e *Event) {
	b.mu.Lock()
	b.free(e)
	b.settleClaim()
	b.mu.Unlock()
	b.signal()
}

// giveAll returns the shares of all events of a batch.
func (b *budget) giveAll(batch []settling) {
	b.mu.Lock()
	for i := range batch {
		b.free(batch[i].event)
	}
	b.settleClaim()
	b.mu.Unlock()
	b.signal()
}

// free must be called with the lock held.
func (b *budget) free(e *Event) {
	if !e.given {
		e.given = true
		b.events--
		b.bytes -= e.Size()
	}
}

func (b *budget) signal() {
	select {
	case b.changed <- struct{}{}:
	default:
	}
}

func (b *budget) load() (events int, bytes int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.events, b.bytes
}
