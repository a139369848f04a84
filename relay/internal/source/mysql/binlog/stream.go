package binlog

import (
	"context"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	bufferBytes = 16 << 20
	idleWait    = 500 * time.Millisecond
)

// stream is the bounded queue between a reader and Next.
type stream struct {
	stop            func()
	filled, drained chan struct{}

	mu       sync.Mutex
	queue    []cdc.Batch
	bytes    int64
	after    cdc.Position // of the last batch returned
	caughtUp bool
	err      error
}

// Open leaves a former leader connected: binlog readers do not exclude each other.
func (l *log) Open(ctx context.Context, after cdc.Position) (cdc.Stream, error) {
	p, err := parsePosition(l.flavor, after)
	if err != nil {
		return nil, err
	}
	if err := l.check(ctx, true); err != nil {
		return nil, err
	}
	if err := l.readSemiSync(ctx); err != nil {
		return nil, err
	}
	for _, warning := range l.table.Warnings {
		l.logger.Warn("outbox table warning", "warning", warning)
	}
	s := &stream{filled: make(chan struct{}, 1), drained: make(chan struct{}, 1), after: after}
	r, err := l.newReader(ctx, p, s.push)
	if err != nil {
		return nil, err
	}
	s.queue = []cdc.Batch{{After: after, CaughtUp: r.caughtUp()}}
	s.stop = task.Background(context.WithoutCancel(ctx), func(ctx context.Context) {
		defer r.dump.close()
		err := l.supervise(ctx, r.step)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.err = err
		task.Signal(s.filled)
	})
	return s, nil
}

func (s *stream) push(ctx context.Context, b cdc.Batch) error {
	s.mu.Lock()
	for s.bytes >= bufferBytes {
		s.mu.Unlock()
		select {
		case <-s.drained:
		case <-ctx.Done():
			return ctx.Err()
		}
		s.mu.Lock()
	}
	defer s.mu.Unlock()
	if n := len(s.queue); n > 0 && len(b.Changes)+len(s.queue[n-1].Changes) == 0 {
		s.queue[n-1] = b // other tables must not grow the queue
	} else {
		s.queue = append(s.queue, b)
	}
	for _, c := range b.Changes {
		s.bytes += c.Event.Size()
	}
	if s.bytes > 0 || b.CaughtUp && !s.caughtUp {
		task.Signal(s.filled)
	}
	return nil
}

func (s *stream) Next(ctx context.Context, maxEvents int, maxBytes int64) (cdc.Batch, error) {
	idle := time.After(idleWait)
	for {
		b, news, err := s.take(maxEvents, maxBytes)
		if news || err != nil {
			return b, err
		}
		select {
		case <-s.filled:
		case <-idle:
			b, _, err = s.take(maxEvents, maxBytes)
			return b, err
		case <-ctx.Done():
			return cdc.Batch{}, ctx.Err()
		}
	}
}

// take returns the reader's error only after the changes that preceded it.
func (s *stream) take(maxEvents int, maxBytes int64) (b cdc.Batch, news bool, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var size int64
	b.After, b.CaughtUp = s.after, s.caughtUp
	for len(s.queue) > 0 {
		head := &s.queue[0]
		if len(head.Changes) == 0 {
			b.After, b.CaughtUp = head.After, b.CaughtUp || head.CaughtUp
			s.queue[0], s.queue = cdc.Batch{}, s.queue[1:]
			continue
		}
		c := head.Changes[0]
		n := c.Event.Size()
		if len(b.Changes) > 0 && (len(b.Changes) >= maxEvents || size+n > maxBytes) {
			b.More = true
			break
		}
		size += n
		b.Changes, head.Changes = append(b.Changes, c), head.Changes[1:]
		b.After = head.After
		b.After.Ordinal = c.After.Ordinal
	}
	news = len(b.Changes) > 0 || b.CaughtUp != s.caughtUp
	s.after, s.caughtUp, s.bytes = b.After, b.CaughtUp, s.bytes-size
	task.Signal(s.drained)
	if !news {
		err = s.err
	}
	return b, news, err
}

// Confirm does nothing: the server expires its binlog regardless of readers.
func (s *stream) Confirm(cdc.Position) {}

func (s *stream) Close() error {
	s.stop()
	return nil
}
