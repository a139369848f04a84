package engine

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share/budget"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// pendingMark is an outcome that has yet to be written to its row.
type pendingMark struct {
	event  *tracked
	out    event.Outcome
	marked func() // It is Result.Marked, and may be nil.
}

// settlers run concurrently, so that one batch of marks is written while another commits. A flow always uses the same
// settler, which keeps a key's marks in order. Otherwise a crash between two marks could resend the earlier event
// alone.
type settlers []*settler

// newSettlers creates two settlers if there are several flows and the database gains from it, and otherwise one.
func newSettlers(o Options, store event.Store, w *owner, g *gate.Gate, b *budget.Budget, st *status) settlers {
	n := min(len(o.Flows), 2)
	if store.SingleWriter() {
		n = 1
	}
	all := make(settlers, n)
	for i := range all {
		all[i] = newSettler(o, store, w, g, b, st)
	}
	return all
}

func (all settlers) of(flow int) *settler { return all[flow%len(all)] }

// run runs the settlers and the retries of rejected marks, until all settlers have ended.
func (all settlers) run(ctx context.Context) {
	retrying, stop := context.WithCancel(ctx)
	var retries, wg sync.WaitGroup
	unmarked := all[0].owner.unmarked
	retries.Go(func() { unmarked.run(retrying) })
	for _, s := range all {
		wg.Go(func() { s.run(ctx) })
	}
	wg.Wait()
	stop()
	retries.Wait()
	unmarked.finish(ctx)
}

func (all settlers) end() {
	for _, s := range all {
		s.end()
	}
}

func (all settlers) awaitsRetry(now time.Time) bool {
	return slices.ContainsFunc(all, func(s *settler) bool { return s.awaitsRetry(now) })
}

// settler writes outcomes to the table. Everything that gathers during one statement goes into the next. The budget and
// the limit on late events bound its queue.
type settler struct {
	store       event.Store
	owner       *owner
	gate        *gate.Gate
	budget      *budget.Budget
	status      *status
	hooks       event.Hooks
	log         *slog.Logger
	maxBatch    int   // The most outcomes in one statement.
	lingerBytes int64 // Events of up to this total size may linger; see gather.

	mu           sync.Mutex
	queue        []pendingMark
	writes       int // How many calls of push have filled the queue.
	ended        bool
	abandoned    bool      // Some marks were given up at shutdown. Only run uses it.
	freeRetryDue time.Time // When the last event that failed without using an attempt is due.
	ready        chan struct{}
	errorDelay   retryDelay
}

func newSettler(o Options, store event.Store, w *owner, g *gate.Gate, b *budget.Budget, st *status) *settler {
	return &settler{
		store: store, owner: w, gate: g, budget: b, status: st, hooks: o.Hooks, log: o.Logger,
		maxBatch: 2 * o.Batch, ready: make(chan struct{}, 1),
		errorDelay: retryDelay{first: 100 * time.Millisecond, longest: 3 * time.Second},
	}
}

// push queues marks. It keeps the slice, so the caller must not use it afterwards.
func (s *settler) push(ss []pendingMark) {
	if len(ss) == 0 {
		return
	}
	s.mu.Lock()
	if len(s.queue) == 0 {
		s.queue, s.writes = ss, 1
	} else {
		s.queue, s.writes = append(s.queue, ss...), s.writes+1
	}
	s.mu.Unlock()
	task.Signal(s.ready)
}

// end makes run return once the queue is empty.
func (s *settler) end() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	task.Signal(s.ready)
}

func (s *settler) take() (batch []pendingMark, ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(len(s.queue), s.maxBatch)
	batch, s.queue = s.queue[:n:n], s.queue[n:]
	if len(s.queue) == 0 {
		s.queue = nil // An empty slice would keep the settled events in memory.
	}
	return batch, s.ended && n == 0
}

// run settles until end has been called and the queue is empty. If ctx ends first, the rest gets one last bounded
// attempt: those results are known, and an unwritten mark means a duplicate later.
func (s *settler) run(ctx context.Context) {
	for {
		batch, ended := s.take()
		switch {
		case ended:
			return
		case len(batch) == 0:
			<-s.ready
		default:
			began := time.Now()
			if s.settle(ctx, batch); len(batch) < smallMarks {
				s.gather(began)
			}
		}
	}
}

// settle writes one batch, then releases its events from the gate and the budget.
func (s *settler) settle(ctx context.Context, batch []pendingMark) {
	if slices.ContainsFunc(batch, func(b pendingMark) bool { return b.out.State == event.StateSent }) {
		s.status.unsettled.Add(1)
		defer s.status.unsettled.Add(-1)
	}
	w := markWrite{batch: batch}
	result, err := s.write(ctx, &w)
	if batch = w.batch; len(batch) == 0 {
		return
	}
	if err != nil {
		s.abandoned = true
		s.log.Warn("stopped before all rows were marked; their events will be sent again",
			"events", len(batch), "error", err)
	} else {
		s.owner.unmarked.adopt(batch, result.rejected)
	}
	if err != nil || ctx.Err() != nil {
		for _, b := range batch {
			if err == nil && b.marked != nil && result.rejected[b.out.Row].err == nil {
				b.marked()
			}
		}
		// The gate is left as it is: not all of these rows are done, and nothing is read any more.
		s.releaseBudget(batch)
		return
	}
	lost := make(map[event.RowID]bool, len(result.lost))
	for _, row := range result.lost {
		lost[row] = true
	}
	if len(lost) > 0 && !w.repeated { // After a retry, the change is probably our own mark.
		s.hooks.Lost(len(lost))
		for row := range result.rejected {
			delete(lost, row)
		}
		s.logLost(batch, lost)
	}
	for i := range batch {
		e, out := batch[i].event, &batch[i].out
		if result.rejected[e.Row].err != nil {
			continue
		}
		s.recordFreeRetry(out)
		if lost[e.Row] {
			s.gate.SettleLost(&e.order, gate.State(out.State))
		} else {
			s.gate.Settle(&e.order, gate.State(out.State))
		}
		if batch[i].marked != nil {
			batch[i].marked()
		}
	}
	s.releaseBudget(batch)
}

// releaseBudget releases a whole batch at once, so that the budget is locked only once.
func (s *settler) releaseBudget(batch []pendingMark) {
	var total budget.Amount
	for i := range batch {
		if one := batch[i].event.takeShare(); one.Events > 0 {
			total.Add(one.Bytes)
		}
	}
	s.budget.Release(total)
}

// maxLoggedRows is how many rows a log line or an error names.
const maxLoggedRows = 5

// logLost reports marks that did not apply. A relay that resumes after losing its lanes has many, because the new
// owners have marked those rows.
func (s *settler) logLost(batch []pendingMark, lost map[event.RowID]bool) {
	others, changed := 0, 0
	for i := range batch {
		e, out := batch[i].event, &batch[i].out
		switch {
		case !lost[e.Row]:
		case out.State == event.StateSent && !s.owner.owns(e):
			others++
		default:
			if changed++; changed <= maxLoggedRows {
				s.log.Warn("row not updated: it changed after it was read",
					append(eventAttrs(e, e.RetryCount), "row", string(e.Row), "outcome", string(out.State))...)
			}
		}
	}
	if changed > maxLoggedRows {
		s.log.Warn("more rows not updated: they changed after they were read", "events", changed-maxLoggedRows)
	}
	if others > 0 {
		s.log.Info("skipped marking rows whose lanes now belong to another relay", "events", others)
	}
}

// dropStaleFailures removes the FAILED and DEAD marks that must not be written, and treats their events as unsent. If
// the lane has moved, the new owner decides. If earlier marks were abandoned at shutdown, an earlier row of the key may
// still be NEW, and the next relay would hold it behind this one.
func (s *settler) dropStaleFailures(batch []pendingMark) []pendingMark {
	return slices.DeleteFunc(batch, func(b pendingMark) bool {
		if b.out.State == event.StateSent || b.out.State == event.StateNew || !s.abandoned && s.owner.owns(b.event) {
			return false
		}
		s.gate.Return(&b.event.order)
		s.budget.Release(b.event.takeShare())
		return true
	})
}

// recordFreeRetry remembers when an event that failed without using an attempt is due. The outbox is not drained before
// then.
func (s *settler) recordFreeRetry(out *event.Outcome) {
	if out.State != event.StateFailed || out.Attempt {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if due := time.Now().Add(out.RetryAfter); due.After(s.freeRetryDue) {
		s.freeRetryDue = due
	}
}

// awaitsRetry reports whether such an event has yet to be read again. The margin allows for the database's clock and
// the pause between reads.
func (s *settler) awaitsRetry(now time.Time) bool {
	const margin = time.Second
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.freeRetryDue.IsZero() && now.Before(s.freeRetryDue.Add(margin))
}

// markWrite is one batch of marks across its attempts.
type markWrite struct {
	batch    []pendingMark
	outs     []event.Outcome // The outcomes of batch.
	repeated bool            // An attempt failed and may have committed, so our own marks may now show as lost.
	counted  []event.RowID   // The markResult.counted of the failed attempts.
}

// prepareAttempt drops the marks that this relay may no longer write. Every attempt starts with it, because lanes move
// while a database is unavailable, and a late failure mark would change a row that the new owner has sent.
func (s *settler) prepareAttempt(w *markWrite) {
	w.batch = s.dropStaleFailures(w.batch)
	w.outs = make([]event.Outcome, len(w.batch))
	for i := range w.batch {
		w.outs[i] = w.batch[i].out
		w.outs[i].Attempt = w.outs[i].Attempt && !slices.Contains(w.counted, w.outs[i].Row)
	}
}

// write retries until the database responds. The outcomes are kept meanwhile, since Kafka has acknowledged them.
func (s *settler) write(ctx context.Context, w *markWrite) (markResult, error) {
	for ctx.Err() == nil {
		if s.prepareAttempt(w); len(w.outs) == 0 {
			return markResult{}, nil
		}
		result, err := writeMarks(ctx, s.store, w.outs)
		if err == nil && w.repeated {
			err = s.store.AwaitStandby(ctx)
		}
		if err == nil {
			s.errorDelay.reset()
			s.status.marked()
			if len(result.rejected) < len(w.outs) {
				s.status.attempts.Succeeded(attempts.Mark)
			}
			s.status.settled.Add(uint64(len(w.outs)))
			return result, nil
		}
		w.repeated = true
		w.counted = append(w.counted, result.counted...)
		if ctx.Err() != nil {
			break
		}
		s.status.databaseError(err)
		s.status.attempts.Failed(attempts.Mark)
		s.log.Warn("cannot mark rows; retrying", "events", len(w.outs), "error", err)
		task.Sleep(ctx, s.errorDelay.next())
	}
	return s.writeLast(ctx, w)
}

// writeLast makes one last attempt after ctx has ended.
func (s *settler) writeLast(ctx context.Context, w *markWrite) (markResult, error) {
	s.prepareAttempt(w)
	if errors.Is(context.Cause(ctx), ErrOwnershipLost) {
		// A record stays in Kafka whoever owns the table now, but failures are for the new owner to decide.
		w.outs = slices.DeleteFunc(w.outs, func(o event.Outcome) bool { return o.State != event.StateSent })
	}
	if len(w.outs) == 0 {
		return markResult{}, context.Cause(ctx)
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	result, err := writeMarks(last, s.store, w.outs)
	if err == nil && w.repeated {
		err = s.store.AwaitStandby(last)
	}
	return result, err
}
