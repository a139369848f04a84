package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// Tenure is one unbroken ownership of the first lane. lanes.Tenure implements and documents it.
type Tenure interface {
	Ended() bool
	Skip(offset int64)
}

// Term lets the log reader commit its records together with a checkpoint. p must be the relay's only flow, because
// concurrent transactions would overwrite each other's offset for the lane.
func (p *Producer) Term(tenure Tenure) cdc.Term { return &term{p, tenure} }

type term struct {
	*Producer
	tenure Tenure
}

func (t *term) ended() bool { return t.tenure.Ended() || t.life.Err() != nil }

func (t *term) Checkpoint(ctx context.Context) ([]byte, error) {
	checkpoint, err := t.control.Checkpoint(ctx, control.HighWatermark)
	if err != nil {
		return nil, t.failure(err)
	}
	return checkpoint, nil
}

func (t *term) Commit(ctx context.Context, records []event.Record, checkpoint []byte) ([]event.Result, error) {
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-t.closing:
		return nil, cdc.ErrFenced
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	results := make([]event.Result, len(records))
	w := t.newWrite(records, func(i int, r event.Result) { results[i] = r })
	t.setCurrent(w)
	defer t.setCurrent(nil)
	w.plan(ctx)
	select {
	case s := <-t.free:
		s = t.bestSlot(s)
		defer func() { t.free <- s }()
		return results, t.send(ctx, w, s, checkpoint)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// send retries until all records are committed, or one has failed.
func (t *term) send(ctx context.Context, w *write, s *slot, checkpoint []byte) error {
	w.madeProgress()
	for tries := 0; ctx.Err() == nil; tries++ {
		if t.ended() { // This comes first, because a closed Producer drops its reports.
			return cdc.ErrFenced
		}
		if slices.Contains(w.reported, true) {
			return nil
		}
		x := w.newTransaction(s, w.pending)
		result, err := t.run(t.life, x, checkpoint) // A transaction that has begun is finished, even if ctx ends.
		switch result {
		case committed:
			x.allResponded()
			for n := range x.messages {
				w.callback(x.messages[n].Index, event.Result{Receipt: x.messages[n].Receipt()})
			}
			t.tenure.Skip(x.records[0].Record.Offset)
			return nil
		case closed:
			return cdc.ErrFenced
		case rejected:
			if shrunk := w.handleRejections(x); shrunk || slices.Contains(w.reported, true) {
				continue
			}
		case fenced:
			err = fmt.Errorf("%w: %w", errRebalancing, err)
		}
		if f := w.giveUpFor(err); f != nil && !t.ended() {
			return f
		}
		if tries > 0 {
			w.backOff(ctx, tries)
		}
	}
	return ctx.Err()
}

// run is transaction.run with a checkpoint as the progress. That needs no receipts, so it is sent with the records.
func (t *term) run(ctx context.Context, x *transaction, checkpoint []byte) (outcome, error) {
	name, id := t.control.Name, t.control.ID()
	limited, cancel := x.step(ctx)
	info := t.control.Cache.Get(limited, []string{name})[0] // Unlike the flow's cache, this one creates no topics.
	cancel()
	records, events := make([]message, 1), x.queues
	x.queues = append(x.queues, &queue{to: topics.Partition{Topic: name, Number: progress.FirstLane}, topic: info, messages: []*message{&records[0]}})
	x.rowLanes, x.small = []int32{progress.FirstLane}, true
	if err := x.begin(ctx); err != nil {
		return x.abandon(ctx, err)
	}
	records[0] = controlMessage(progress.CheckpointRecord(name, x.id, checkpoint))
	records[0].Size = len(checkpoint) + progress.RecordOverhead + len(x.id)
	timedOut, err := x.deliver(ctx, x.queues)
	x.queues, x.records, x.controlTopicID = events, records, id
	switch {
	case timedOut:
		t.abortInBackground(x.id)
		return rejected, context.DeadlineExceeded
	case conn.IsProducerError(err), records[0].Result != nil && roundError(events) == nil:
		return x.abandon(ctx, err)
	case err != nil:
		x.abort(ctx)
		return rejected, errors.Join(errBatchRejected, records[0].Result)
	}
	if result, err := x.addOffsets(ctx); result != open {
		return result, err
	}
	// The broker also accepts a relay that lost the lane and got it back, though another may have published meanwhile.
	if t.ended() {
		x.abort(ctx)
		return closed, nil
	}
	return x.commit(ctx)
}

func (t *term) NextWriteBytes(last int64) int64 { return t.conn.Window.Next(last) }

func (t *term) KeysUnblocked() { t.cache.Expire() }
