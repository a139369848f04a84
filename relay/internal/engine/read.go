package engine

import (
	"context"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// read is the reader's loop. It queues events for the senders until ctx ends or, with UntilDrained, nothing is left.
func (r *Relay) read(ctx, fetchCtx context.Context) error {
	var failing bool // The last message about reading is a warning.
	for backlog := false; ctx.Err() == nil; {
		if err := r.awaitMarks(ctx); err != nil || ctx.Err() != nil {
			return err
		}
		r.budget.AwaitTurn(ctx, backlog)
		free, ok := r.budget.Wait(ctx, r.status.tick)
		if !ok {
			return nil
		}
		r.spread.drainMisplaced(ctx)
		drainedBefore := r.drained()
		reads := !r.owner.ownsNothing() // A turn without lanes proves nothing.
		evs, err := r.poller.read(fetchCtx, min(free.Events, r.o.Batch), min(free.Bytes, r.o.BatchBytes))
		r.budget.Acquire(amountOf(evs))
		backlog = len(evs) > 0 && r.poller.more
		for _, s := range r.send {
			s.backlog.Store(backlog)
		}
		if err != nil || !r.poller.more {
			r.status.caughtUp.Add(1)
		}
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			r.status.databaseError(err)
			r.status.attempts.Failed(attempts.Read)
			r.o.Logger.Warn("cannot read events; retrying", "error", err)
			failing = true
			r.poller.backOff(ctx)
			continue
		}
		if r.owner.ownsNothing() && !r.o.Lanes.Settled() {
			r.status.pollSkipped()
		} else {
			r.status.polled()
		}
		if reads && !r.owner.ownsNothing() {
			r.status.attempts.Succeeded(attempts.Read)
			if failing {
				r.o.Logger.Info("reading events again")
				failing = false
			}
		}
		if len(evs) == 0 {
			if r.o.UntilDrained && drainedBefore && r.confirmDrained(ctx) {
				return nil
			}
			r.poller.waitForNextRead(ctx)
			continue
		}
		select {
		case <-r.poller.sent: // It is about an earlier batch.
		default:
		}
		r.dispatch(evs)
		r.poller.waitForSend(ctx)
	}
	return nil
}

// dispatch queues events for their flows. A key has one lane and a lane one flow, so a key keeps its order.
func (r *Relay) dispatch(evs []*tracked) {
	if len(r.send) == 1 {
		r.send[0].queue.Push(evs)
		return
	}
	shares := make([][]*tracked, len(r.send))
	for _, e := range evs {
		flow := r.spread.flow(e)
		shares[flow] = append(shares[flow], e)
	}
	for i, s := range r.send {
		s.queue.Push(shares[i])
	}
}

// longestQueue returns the number of events that wait for the busiest flow.
func (r *Relay) longestQueue() (longest int) {
	for _, s := range r.send {
		longest = max(longest, s.queue.Len())
	}
	return longest
}

// claimGrace is how long a Fetch that claims rows may continue after reading has stopped.
const claimGrace = 2 * time.Second

// fetchContext returns the context for Fetch. With claims it outlives readCtx a little: rows claimed during shutdown
// must be seen and released, or they would wait for the claim timeout.
func (r *Relay) fetchContext(readCtx, drainCtx context.Context) (context.Context, context.CancelFunc) {
	if r.o.Claim != event.ClaimRows {
		return readCtx, func() {}
	}
	fetchCtx, cancel := context.WithCancel(drainCtx)
	stop := context.AfterFunc(readCtx, func() {
		if task.Sleep(fetchCtx, claimGrace) {
			cancel()
		}
	})
	return fetchCtx, func() { stop(); cancel() }
}
