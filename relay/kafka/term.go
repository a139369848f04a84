package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/cdc"
)

// Lead waits until this relay owns the first lane, then calls lead with a context that ends when it no longer does.
// It calls standby whenever the group has settled with another owner. flow must be the relay's only flow: concurrent
// transactions would overwrite each other's offset for the lane. Package app uses Lead for after_send: leave.
func (g *Group) Lead(ctx context.Context, flow *Transactions, standby func(), lead func(context.Context, cdc.Term) error) error {
	for ctx.Err() == nil {
		owned, changed := g.leadership()
		if owned != nil {
			return (&term{flow, g, owned}).serve(ctx, lead)
		}
		if g.Settled() && !g.owns(checkpointLane) {
			standby()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// leadership identifies the current ownership of the first lane, if any. Each takeover allocates a new laneLog.
func (g *Group) leadership() (owned *laneLog, changed <-chan struct{}) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.own[checkpointLane] {
		owned = g.logs[checkpointLane]
	}
	return owned, g.changed
}

// term implements cdc.Term.
type term struct {
	*Transactions
	group *Group
	owned *laneLog
}

func (t *term) serve(ctx context.Context, lead func(context.Context, cdc.Term) error) error {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		defer cancel()
		for owned, changed := t.group.leadership(); owned == t.owned; owned, changed = t.group.leadership() {
			select {
			case <-changed:
			case <-ctx.Done():
				return
			}
		}
	})
	return lead(ctx, t)
}

func (t *term) ended() bool {
	owned, _ := t.group.leadership()
	return owned != t.owned || t.life.Err() != nil
}

func (t *term) Checkpoint(ctx context.Context) ([]byte, error) {
	checkpoint, err := t.group.lastCheckpoint(ctx, toTheEnd)
	if err != nil {
		return nil, t.failure(err)
	}
	return checkpoint, nil
}

func (t *term) Commit(ctx context.Context, records []relay.Record, checkpoint []byte) ([]relay.Result, error) {
	select {
	case t.turn <- struct{}{}:
		defer func() { <-t.turn }()
	case <-t.stop:
		return nil, cdc.ErrFenced
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	results := make([]relay.Result, len(records))
	b := t.newBatch(records, func(i int, r relay.Result) { results[i] = r })
	t.under(b)
	defer t.under(nil)
	t.base.throttle.wait(ctx, t.stop)
	b.plan(ctx)
	select {
	case s := <-t.idle:
		s = t.choose(ctx, s)
		defer func() { t.idle <- s }()
		return results, t.send(ctx, b, s, checkpoint)
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// send retries until the whole batch is committed or a record has failed.
func (t *term) send(ctx context.Context, b *batch, s *slot, checkpoint []byte) error {
	b.moved.Store(time.Now().UnixNano())
	for tries := 0; ctx.Err() == nil; tries++ {
		if t.ended() { // checked first, because a closed sink drops its reports
			return cdc.ErrFenced
		}
		if slices.Contains(b.told, true) {
			return nil
		}
		x := newTransaction(b, s, b.left)
		end, err := t.transact(t.life, x, checkpoint) //nolint:contextcheck // an open transaction is finished
		switch end {
		case endCommitted:
			t.committed(x)
			return nil
		case endDropped:
			return cdc.ErrFenced
		case endAborted:
			suspects, shrunk := b.judge(x)
			if b.narrow(s, suspects); shrunk || slices.Contains(b.told, true) {
				continue
			}
		case endFenced:
			err = fmt.Errorf("%w: %w", errUnsettled, err)
		}
		t.g.doubt(err)
		if f := b.hopeless(err); f != nil && !t.ended() {
			return f
		}
		if tries > 0 {
			b.pause(ctx, tries)
		}
	}
	return ctx.Err()
}

// transact is transaction.run with a checkpoint for progress. A checkpoint needs no receipts, so it travels with the records.
func (t *term) transact(ctx context.Context, x *transaction, checkpoint []byte) (ending, error) {
	topic, id := t.g.control()
	lookup, cancel := x.within(ctx)
	info := t.group.lend.topics.get(lookup, []string{topic})[0] // unlike the flow's client, it creates no topics
	cancel()
	notes, data := make([]sending, 1), x.shares
	x.shares = append(x.shares, &share{to: target{topic, checkpointLane}, topic: info, todo: []*sending{&notes[0]}})
	x.lanes, x.small = []int32{checkpointLane}, true
	if err := x.begin(ctx); err != nil {
		return x.giveUp(ctx, err)
	}
	notes[0].rec = checkpointRecord(topic, x.id, checkpoint)
	notes[0].rec.Context = &notes[0]
	silent, err := x.deliver(ctx, x.shares)
	x.shares, x.notes, x.noteID = data, notes, id
	switch {
	case silent:
		t.fenceLater(x.id)
		return endAborted, context.DeadlineExceeded
	case ofTheProducer(err), notes[0].err != nil && firstFailure(data) == nil:
		return x.giveUp(ctx, err)
	case err != nil:
		x.abort(ctx)
		return endAborted, errors.Join(errNothingThrough, notes[0].err)
	}
	if err := x.whole(ctx); err != nil {
		return x.giveUp(ctx, err)
	}
	if end, err := x.offsets(ctx); end != endCommitted {
		return end, err
	}
	// The broker also accepts a relay that lost the lane and got it back, though another may have published meanwhile.
	if t.ended() {
		x.abort(ctx)
		return endDropped, nil
	}
	return x.commit(ctx)
}

func (t *term) committed(x *transaction) {
	for _, s := range x.shares {
		t.spoke(s.to)
	}
	for n := range x.data {
		x.b.report(x.data[n].index, relay.Result{Receipt: x.data[n].receipt()})
	}
	// Advancing the lane's offset spares a takeover from reading every checkpoint.
	t.group.mu.Lock()
	defer t.group.mu.Unlock()
	t.owned.next, t.owned.at = max(t.owned.next, x.notes[0].rec.Offset+1), time.Now()
}
