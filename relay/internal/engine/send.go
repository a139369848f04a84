package engine

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share/budget"
	"github.com/postrider/postrider/relay/internal/task"
)

// unavailableWait is the longest that events wait for an unavailable destination before they are tried again. A
// response ends the wait at once. The limit keeps recovery from an outage within 5 s.
const unavailableWait = 3 * time.Second

// sender is one flow. It takes one batch at a time through the gate, the router and the encoder to its sink, and turns
// the results into outcomes for its settler.
type sender struct {
	o      Options
	sink   event.Sink
	queue  *budget.Queue[*tracked]
	owner  *owner
	gate   *gate.Gate
	budget *budget.Budget
	settle *settler
	status *status
	idle   chan struct{} // It tells the reader that the queue is empty.
	wake   chan struct{} // It signals a late result or a pending dead-letter write.

	backlog atomic.Bool // The latest read has left more events to read.
	ramp    budget.Ramp

	setupDelay retryDelay // It follows errors in the relay's own setup.
	stallDelay retryDelay // It follows writes that made no progress.
	latencies  latencies

	mu           sync.Mutex // The sink reports results from its own goroutines.
	late         lateEvents
	deadLetters  []pendingDeadLetter
	firstRefused map[string]time.Time // By topic, the start of its grace period.
	outageRetry  time.Time            // When the latest event that found its destination unavailable is tried again.
}

func newSender(o Options, sink event.Sink, w *owner, g *gate.Gate, b *budget.Budget, s *settler,
	st *status) *sender {
	return &sender{
		o: o, sink: sink, queue: budget.NewQueue[*tracked](), owner: w, gate: g, budget: b, settle: s, status: st,
		ramp:       budget.Ramp{First: o.Batch, Largest: o.BacklogBatch, ThrottledSince: sink.ThrottledSince},
		setupDelay: retryDelay{first: 500 * time.Millisecond, longest: 15 * time.Second},
		stallDelay: retryDelay{first: 50 * time.Millisecond, longest: time.Second},
		late:       newLateEvents(o), firstRefused: map[string]time.Time{}, wake: make(chan struct{}, 1),
	}
}

// run sends until the queue is closed, then shuts down. Events that arrive after reading has stopped are returned.
func (s *sender) run(readCtx, drainCtx context.Context) {
	var last int64
	var took time.Duration
	for {
		limit := budget.Amount{Events: s.batchLimit(), Bytes: min(s.o.BatchBytes, s.sink.NextWriteBytes(last))}
		if s.ramp.Started() { // Otherwise each flow would meet a new quota with a full batch instead of its share of a read.
			s.gather(readCtx, limit, took)
			limit.Events = s.ramp.Limit() // Another flow may have been throttled meanwhile.
		}
		evs, open := s.queue.Take(limit)
		last = amountOf(evs).Bytes
		switch {
		case !open:
			s.shutDown(drainCtx)
			return
		case len(evs) == 0:
			s.awaitWork()
		case readCtx.Err() != nil || drainCtx.Err() != nil:
			s.returnAllUnsent(evs)
		default:
			began := time.Now()
			if s.sendBatch(readCtx, drainCtx, evs) {
				s.ramp.Committed(len(evs), began)
			}
			took = time.Since(began)
			s.writeDeadLetters(drainCtx)
			s.awaitLateLimit(drainCtx)
		}
		s.writeDeadLetters(drainCtx)
	}
}

// awaitWork waits while the queue is empty. A flow can also be idle within a backlog, when the reader is the slower one.
func (s *sender) awaitWork() {
	caughtUp := s.status.caughtUp.Load()
	ended := !s.backlog.Load()
	task.Signal(s.idle)
	select {
	case <-s.queue.Ready():
	case <-s.wake:
	}
	if ended || s.status.caughtUp.Load() != caughtUp { // The next backlog may have set the flag again.
		s.ramp.Restart()
	}
}

// batchLimit returns how many events the next Write may have. A backlog lasts while any of it is unread or queued.
func (s *sender) batchLimit() int {
	if !s.backlog.Load() && s.queue.Len() < s.o.Batch {
		s.ramp.Restart()
	}
	return s.ramp.Limit()
}

// shutDown waits for late results and the dead-letter writes that they cause, then closes the sink.
func (s *sender) shutDown(drainCtx context.Context) {
	for s.awaitLate(drainCtx) && s.writeDeadLetters(drainCtx) {
	}
	closing, cancel := context.WithTimeout(context.WithoutCancel(drainCtx), 2*time.Second)
	defer cancel()
	if err := s.sink.Close(closing); err != nil {
		s.o.Logger.Warn("cannot close the Kafka client", "error", err)
	}
	s.dropLate()
	s.returnDeadLetters()
}

// sendBatch writes events. Those that failed because of the relay's own setup are written again, in order and without
// using an attempt, until they succeed or reading stops. It reports whether the last Write made progress.
func (s *sender) sendBatch(readCtx, drainCtx context.Context, todo []*tracked) (progressed bool) {
	for {
		todo, progressed = s.writeBatch(drainCtx, todo)
		if len(todo) == 0 {
			s.setupDelay.reset()
			s.pauseIfStalled(readCtx, progressed)
			return progressed
		}
		if !task.Sleep(readCtx, s.setupDelay.next()) {
			s.returnAllUnsent(todo)
			return false
		}
	}
}

// pauseIfStalled waits after a write that made no progress, so that the relay does not read through the table at full
// speed while the cluster is down. A late result ends the wait.
func (s *sender) pauseIfStalled(ctx context.Context, progressed bool) {
	if progressed {
		s.stallDelay.reset()
		return
	}
	select {
	case <-time.After(s.stallDelay.next()):
	case <-s.wake:
		task.Signal(s.wake) // Leave the signal for the loop in run.
	case <-ctx.Done():
	}
}

// writeBatch makes one Write. It returns the events to write again, and whether there was progress: an acknowledgement,
// a rejection, or a batch that the gate held back entirely.
func (s *sender) writeBatch(ctx context.Context, evs []*tracked) (resend []*tracked, progressed bool) {
	b := newBatchWrite(s, len(evs))
	for _, e := range evs {
		if !s.owner.owns(e) || !s.gate.MaySend(&e.order) || s.claimHalfExpired(e) {
			s.returnUnsent(e)
			continue
		}
		rec, failure := s.encode(e)
		switch {
		case failure == nil:
			b.add(e, rec)
		case b.hasKey(e.Key):
			// Earlier events of the key come first. This one fails when it is read again.
			s.returnUnsent(e)
		default:
			b.outs = s.handleFailure(b.outs, failedEvent{e, rec.Topic, failure})
			b.encodeDeferred = b.encodeDeferred || failure.Class == event.ClassUnavailable
			b.progressed = b.progressed || failure.Class != event.ClassUnavailable
		}
	}
	if len(b.recs) > 0 {
		s.sink.Write(ctx, b.recs, b.report)
	}
	return b.finish()
}

// claimHalfExpired reports whether a claim is so old that another relay could take the row over during the send. The
// age counts from before the claim was written, so it is never underestimated.
func (s *sender) claimHalfExpired(e *tracked) bool {
	return e.Claim != "" && time.Since(e.readAt) > s.o.ClaimTimeout/2
}

// encode routes and encodes an event.
func (s *sender) encode(e *tracked) (event.Record, *event.Failure) {
	if e.Malformed != nil {
		return event.Record{}, &event.Failure{Class: event.ClassPermanent, Code: "ROW_MALFORMED", Text: e.Malformed.Error(),
			Hint: diagnosis.Say("fix the row, then run ").Run("postrider events retry EVENT_ID")}
	}
	d, failure := s.o.Router.Route(e.Event)
	if failure != nil {
		return event.Record{Topic: d.Topic}, failure
	}
	rec, failure := s.o.Encode.Encode(e.Event, d)
	rec.Topic, rec.EventKey = d.Topic, e.Key
	if s.owner.laneCount > 0 {
		rec.Row, rec.Event, rec.Lane = e.Row, event.HashEvent(event.Identity(e.ID, e.Tag)), e.order.Lane
	}
	return rec, failure
}

// returnUnsent releases an event that was read and not sent. Its key stays blocked until its other events in flight are
// back too. A claimed row is first set back to NEW.
func (s *sender) returnUnsent(e *tracked) {
	s.gate.BlockReturning(&e.order)
	if e.Claim != "" {
		s.settle.push([]pendingMark{{event: e, out: event.Outcome{
			Row: e.Row, EventID: e.ID, Tag: e.Tag, Claim: e.Claim, From: e.State, State: event.StateNew}}})
		return
	}
	s.gate.Return(&e.order)
	s.budget.Release(e.takeShare())
}

func (s *sender) returnAllUnsent(evs []*tracked) {
	for _, e := range evs {
		s.returnUnsent(e)
	}
}
