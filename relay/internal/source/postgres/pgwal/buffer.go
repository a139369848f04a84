package pgwal

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/jackc/pglogrepl"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	bufferBytes = 16 << 20
	idleWait    = 500 * time.Millisecond
	// wakeEvents wakes Next inside a large transaction. A small one is handed over whole, at its commit.
	wakeEvents = 512
)

// buffer is the bounded queue between the decoder and Next.
type buffer struct {
	end           pglogrepl.LSN // of the WAL when the stream was opened
	filled, freed chan struct{}
	behind        *atomic.Bool // The server sent the latest transaction long after its commit.

	mu       sync.Mutex
	changes  []cdc.Change
	bytes    int64
	backlog  int      // changes that committed before end
	head     position // after everything decoded
	layout   string   // the latest that has been checked
	caughtUp bool
	err      error
}

func newBuffer(from position, end pglogrepl.LSN) *buffer {
	return &buffer{head: from, end: end, behind: new(atomic.Bool), filled: make(chan struct{}, 1), freed: make(chan struct{}, 1)}
}

// add queues a change, then waits until there is room for another.
func (b *buffer) add(ctx context.Context, c cdc.Change, commit pglogrepl.LSN) error {
	b.mu.Lock()
	b.changes, b.bytes = append(b.changes, c), b.bytes+c.Event.Size()
	b.head.lsn, b.head.ordinal = commit, c.After.Ordinal
	if commit < b.end {
		b.backlog++
	}
	if len(b.changes) == wakeEvents {
		task.Signal(b.filled)
	}
	for b.bytes >= bufferBytes {
		b.mu.Unlock()
		task.Signal(b.filled)
		select {
		case <-b.freed:
		case <-ctx.Done():
			return ctx.Err()
		}
		b.mu.Lock()
	}
	b.mu.Unlock()
	return nil
}

// advance records that every commit before lsn has been queued.
func (b *buffer) advance(lsn pglogrepl.LSN) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if lsn > b.head.lsn {
		b.head.lsn, b.head.ordinal = lsn, 0
	}
	if b.hasNews() {
		task.Signal(b.filled)
	}
}

func (b *buffer) hasNews() bool { return len(b.changes) > 0 || !b.caughtUp && b.head.lsn >= b.end }

// fail makes Next return err after the changes that precede it.
func (b *buffer) fail(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.err = err
	task.Signal(b.filled)
}

func (b *buffer) Next(ctx context.Context, maxEvents int, maxBytes int64) (cdc.Batch, error) {
	timer := time.NewTimer(idleWait)
	defer timer.Stop()
	b.mu.Lock()
	defer b.mu.Unlock()
	for idle := false; !idle && !b.hasNews() && b.err == nil && ctx.Err() == nil; {
		b.mu.Unlock()
		select {
		case <-b.filled:
		case <-ctx.Done():
		case <-timer.C:
			idle = true
		}
		b.mu.Lock()
	}
	if err := ctx.Err(); err != nil {
		return cdc.Batch{}, err
	}
	if len(b.changes) == 0 && b.err != nil {
		return cdc.Batch{}, b.err
	}
	return b.take(maxEvents, maxBytes), nil
}

func (b *buffer) take(maxEvents int, maxBytes int64) cdc.Batch {
	n, bytes := 0, int64(0)
	for _, c := range b.changes {
		size := c.Event.Size()
		if n > 0 && (n >= maxEvents || bytes+size > maxBytes) {
			break
		}
		n, bytes = n+1, bytes+size
	}
	batch := cdc.Batch{Changes: append([]cdc.Change(nil), b.changes[:n]...)}
	clear(b.changes[:n])
	for i := range batch.Changes {
		batch.Changes[i].After.Table = b.layout
	}
	if n < len(b.changes) {
		batch.After, b.changes, batch.More = batch.Changes[n-1].After, b.changes[n:], true
	} else {
		batch.After, b.changes = b.head.encode(), b.changes[:0]
	}
	b.bytes, b.backlog = b.bytes-bytes, max(0, b.backlog-n)
	b.caughtUp = b.backlog == 0 && b.head.lsn >= b.end
	batch.CaughtUp, batch.Behind, batch.After.Table = b.caughtUp, b.behind.Load(), b.layout
	task.Signal(b.freed)
	return batch
}
