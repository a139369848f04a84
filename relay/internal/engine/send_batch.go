package engine

import (
	"cmp"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
)

// batchWrite is one Write of ordinary records, with its results.
type batchWrite struct {
	sinkWrite
	started time.Time
	topics  []string // By record.

	// The lock of sinkWrite guards the rest.
	outs           []pendingMark
	failed         []failedEvent
	resend         []*tracked // Events to write again, after an error in the relay's own setup.
	progressed     bool       // Some event was acknowledged, or rejected for a reason of its own.
	encodeDeferred bool       // An event could not be encoded for now.
}

// newBatchWrite allocates for n events, since most of a batch is usually sent.
func newBatchWrite(s *sender, n int) *batchWrite {
	return &batchWrite{
		sinkWrite: newSinkWrite(s, n), started: time.Now(),
		topics: make([]string, 0, n), outs: make([]pendingMark, 0, n),
	}
}

// failedEvent is an event that was not acknowledged, with the cause.
type failedEvent struct {
	event   *tracked
	topic   string
	failure *event.Failure
}

func (b *batchWrite) add(e *tracked, rec event.Record) {
	b.events, b.topics, b.recs = append(b.events, e), append(b.topics, rec.Topic), append(b.recs, rec)
}

// hasKey reports whether the write already has a record of the key.
func (b *batchWrite) hasKey(key *string) bool {
	return key != nil && slices.ContainsFunc(b.events, func(e *tracked) bool { return e.Key != nil && *e.Key == *key })
}

// report takes the result of one record. A failure is handled only after Write has returned, because its outcome
// depends on the earlier records of its key, and results arrive in any order.
func (b *batchWrite) report(i int, r event.Result) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e, topic := b.take(i), b.topics[i]
	switch {
	case e == nil:
	case b.returned:
		b.sender.handleLateResult(e, topic, r, b.started)
	case r.Failure == nil:
		b.outs, b.progressed = append(b.outs, b.sender.handleAck(e, r, b.started)), true
	case r.Failure.Class == event.ClassRelay:
		b.sender.reportFailure(e, topic, r.Failure, event.StateNew)
		b.resend = append(b.resend, e)
	default:
		b.failed = append(b.failed, failedEvent{e, topic, r.Failure})
		b.progressed = b.progressed || r.Failure.Class != event.ClassUnavailable && r.Failure.Class != event.ClassFenced
	}
}

// finish is called once Write has returned. Events without a result block their keys first. Then the failures are
// handled, oldest first, and all outcomes go to the settler together.
func (b *batchWrite) finish() (resend []*tracked, progressed bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, e := range b.events {
		if e != nil {
			b.sender.gate.BlockLate(&e.order)
		}
	}
	b.markReturned()
	b.sender.reportRequeued(b.outs)
	slices.SortFunc(b.failed, func(x, y failedEvent) int { return cmp.Compare(x.event.order.Seq, y.event.order.Seq) })
	slices.SortFunc(b.resend, func(x, y *tracked) int { return cmp.Compare(x.order.Seq, y.order.Seq) })
	for _, r := range b.failed {
		if overtakes(r.event, b.resend) {
			b.sender.returnUnsent(r.event)
			continue
		}
		b.outs = b.sender.handleFailure(b.outs, r)
	}
	b.sender.settle.push(b.outs)
	b.outs, b.failed = nil, nil
	return b.resend, b.progressed || len(b.topics) == 0 && !b.encodeDeferred
}

// overtakes reports whether an earlier event of e's key is among those to be written again.
func overtakes(e *tracked, resend []*tracked) bool {
	return e.Key != nil && slices.ContainsFunc(resend, func(a *tracked) bool {
		return a.Key != nil && *a.Key == *e.Key && a.order.Seq < e.order.Seq
	})
}

// handleLateResult settles an event whose result arrived after Write had returned.
func (s *sender) handleLateResult(e *tracked, topic string, r event.Result, started time.Time) {
	var outs []pendingMark
	if r.Failure == nil {
		outs = append(outs, s.handleAck(e, r, started))
	} else {
		outs = s.handleFailure(outs, failedEvent{e, topic, r.Failure})
	}
	s.settle.push(outs)
	s.lateResultHandled(topic)
}
