package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// Write is a pending write to a retry or dead-letter topic.
type Write struct {
	Record *kgo.Record

	answer  chan error // It is set while the client has the record.
	lastErr error
	sent    bool
}

// Unsent reports that the record is neither in the topic nor on its way there.
func (w *Write) Unsent() bool { return !w.sent && w.answer == nil }

// Produce returns nil once the record is written. After an error, call it again: it resumes a write that is still pending.
func (m *Member) Produce(ctx context.Context, w *Write) error {
	err := m.write(ctx, w)
	if w.answer != nil || !errors.Is(err, kerr.MessageTooLarge) {
		return err
	}
	// A broker rejects a record batch as a whole, so the record may fit if it goes alone.
	select {
	case m.oversized <- struct{}{}:
		defer func() { <-m.oversized }()
		return m.write(ctx, w)
	case <-time.After(firstWait):
	case <-ctx.Done():
	}
	return err
}

func (m *Member) write(ctx context.Context, w *Write) error {
	if w.sent {
		return nil
	}
	timeout := laterWait
	if w.answer == nil {
		w.answer, timeout = make(chan error, 1), firstWait
		answer, record := w.answer, *w.Record
		// Produce would block while the client's buffer is full, which lasts as long as the topic accepts nothing.
		m.client.Load().TryProduce(context.WithoutCancel(ctx), &record, func(_ *kgo.Record, err error) { answer <- err })
	}
	select {
	case err := <-w.answer:
		if w.answer, w.sent = nil, err == nil; w.sent {
			return nil
		}
		w.lastErr = fmt.Errorf("write to %s: %w; check that the topic exists, accepts records of this size and is writable by this user", w.Record.Topic, err)
		return w.lastErr
	case <-time.After(timeout):
		return cmp.Or(w.lastErr, fmt.Errorf("write to %s: no response yet", w.Record.Topic))
	case <-ctx.Done():
		return ctx.Err()
	}
}
