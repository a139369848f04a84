package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// A worker waits firstWait for a write and laterWait on each later call, so unanswered writes delay no other event.
	firstWait, laterWait = time.Second, time.Millisecond
	// maxCopyBytes is just below the brokers' limit for a request. The client's default could refuse an event that its
	// topic has accepted, once it has the headers of a dead letter.
	maxCopyBytes = 100<<20 - 4096
)

// DeadLetterWriter copies failed records to a dead-letter or retry topic, through the member's current client.
type DeadLetterWriter struct {
	client    *atomic.Pointer[kgo.Client]
	oversized chan struct{} // It admits one goroutine at a time.
}

// Letter is a pending write to such a topic.
type Letter struct {
	Record *kgo.Record

	answer  chan error // It is set while the client has the record.
	lastErr error
	sent    bool
}

// Unsent reports that the record is neither in the topic nor on its way there.
func (l *Letter) Unsent() bool { return !l.sent && l.answer == nil }

// Write returns nil once the record is written. After an error, call it again: it resumes a write that is still pending.
func (w DeadLetterWriter) Write(ctx context.Context, l *Letter) error {
	err := w.send(ctx, l)
	if l.answer != nil || !errors.Is(err, kerr.MessageTooLarge) {
		return err
	}
	// A broker rejects a record batch as a whole, so the record may fit if it goes alone.
	select {
	case w.oversized <- struct{}{}:
		defer func() { <-w.oversized }()
		return w.send(ctx, l)
	case <-time.After(firstWait):
	case <-ctx.Done():
	}
	return err
}

func (w DeadLetterWriter) send(ctx context.Context, l *Letter) error {
	if l.sent {
		return nil
	}
	timeout := laterWait
	if l.answer == nil {
		l.answer, timeout = make(chan error, 1), firstWait
		answer, record := l.answer, *l.Record
		// Produce would block while the client's buffer is full, which lasts as long as the topic accepts nothing.
		w.client.Load().TryProduce(context.WithoutCancel(ctx), &record, func(_ *kgo.Record, err error) { answer <- err })
	}
	select {
	case err := <-l.answer:
		if l.answer, l.sent = nil, err == nil; l.sent {
			return nil
		}
		l.lastErr = fmt.Errorf("write to %s: %w; check that the topic exists, accepts records of this size and is writable by this user", l.Record.Topic, err)
		return l.lastErr
	case <-time.After(timeout):
		return cmp.Or(l.lastErr, fmt.Errorf("write to %s: no response yet", l.Record.Topic))
	case <-ctx.Done():
		return ctx.Err()
	}
}
