package relay

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/budget"
	"github.com/postrider/postrider/relay/internal/engine/gate"
)

// settling is an outcome on its way into the table.
type settling struct {
	event  *Event
	out    Outcome
	marked func() // told once the table shows the outcome; may be nil
}

// settlers are side by side, so that one set of marks is written while another is committed. A flow has one of them,
// always the same: the marks of a key keep its order, or a crash between two would bring the earlier event back alone.
type settlers []*settler

// newSettlers makes two, if there are flows for them and the database gains by it.
func newSettlers(o Options, store *resolvedStore, w *owner, g *gate.Gate, b *budget.Budget, st *status) settlers {
	n := min(len(o.Flows), 2)
	if store.singleWriter {
		n = 1
	}
	all := make(settlers, n)
	for i := range all {
		all[i] = newSettler(o, store, w, g, b, st)
	}
	return all
}

func (all settlers) of(flow int) *settler { return all[flow%len(all)] }

// run returns when all have.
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

func (all settlers) expects(now time.Time) bool {
	return slices.ContainsFunc(all, func(s *settler) bool { return s.expects(now) })
}

// settler writes outcomes, everything that has gathered since the last statement in one statement.
// Its queue is bounded by what the budget and the bound on late answers let into flight.
type settler struct {
	store  *resolvedStore
	owner  *owner
	gate   *gate.Gate
	budget *budget.Budget
	status *status
	hooks  Hooks
	log    *slog.Logger
	most   int // outcomes a statement

	mu      sync.Mutex
	queue   []settling
	ended   bool
	left    bool          // marks could not be written, and no further try follows; run's alone
	back    time.Time     // when the last event that failed at no cost is due again
	ready   chan struct{} // buffered 1
	trouble pause
}

func newSettler(o Options, store *resolvedStore, w *owner, g *gate.Gate, b *budget.Budget, st *status) *settler {
	return &settler{
		store: store, owner: w, gate: g, budget: b, status: st, hooks: o.Hooks, log: o.Logger,
		most: 2 * o.Batch, ready: make(chan struct{}, 1),
		trouble: pause{first: 100 * time.Millisecond, longest: 3 * time.Second},
	}
}

// push takes ss over: the caller lets go of it.
func (s *settler) push(ss []settling) {
	if len(ss) == 0 {
		return
	}
	s.mu.Lock()
	if len(s.queue) == 0 {
		s.queue = ss
	} else {
		s.queue = append(s.queue, ss...)
	}
	s.mu.Unlock()
	s.signal()
}

// end makes run return once the queue is empty.
func (s *settler) end() {
	s.mu.Lock()
	s.ended = true
	s.mu.Unlock()
	s.signal()
}

func (s *settler) signal() {
	select {
	case s.ready <- struct{}{}:
	default:
	}
}

func (s *settler) take() (batch []settling, ended bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(len(s.queue), s.most)
	batch, s.queue = s.queue[:n:n], s.queue[n:]
	if len(s.queue) == 0 {
		s.queue = nil // lets go of what was settled
	}
	return batch, s.ended && n == 0
}

// run settles until end was called and nothing is left. When ctx ends first, what is left is written
// in one last bounded try: those answers are known, and a mark that is not written is a double later.
func (s *settler) run(ctx context.Context) {
	for {
		batch, ended := s.take()
		switch {
		case ended:
			return
		case len(batch) == 0:
			<-s.ready
		default:
			s.settle(ctx, batch)
		}
	}
}

func (s *settler) settle(ctx context.Context, batch []settling) {
	w := writing{batch: batch}
	result, err := s.write(ctx, &w)
	if batch = w.batch; len(batch) == 0 {
		return
	}
	if err != nil {
		s.left = true
		s.log.Warn("stopped before all rows were marked; their events will be sent again",
			"events", len(batch), "error", err.Error())
	} else {
		s.owner.unmarked.adopt(batch, result.rejected)
	}
	if err != nil || ctx.Err() != nil {
		for _, b := range batch {
			if err == nil && b.marked != nil && result.rejected[b.out.Row].err == nil {
				b.marked()
			}
		}
		// The gates stay as they are: not all of these rows are done, and nothing is read any more.
		s.releaseBudget(batch)
		return
	}
	gone := make(map[RowID]bool, len(result.lost))
	for _, row := range result.lost {
		gone[row] = true
	}
	if len(gone) > 0 && !w.repeated { // else it was most probably our own mark, whose reply was lost
		s.hooks.Lost(len(gone))
		for row := range result.rejected {
			delete(gone, row)
		}
		s.sayLost(batch, gone)
	}
	for i := range batch {
		e, out := batch[i].event, &batch[i].out
		if result.rejected[e.Row].err != nil {
			continue
		}
		s.note(out)
		if gone[e.Row] {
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
func (s *settler) releaseBudget(batch []settling) {
	var total budget.Amount
	for i := range batch {
		if one := batch[i].event.takeShare(); one.Events > 0 {
			total.Add(one.Bytes)
		}
	}
	s.budget.Release(total)
}

// mostNamed is how many rows of a batch are named in the log that had changed.
const mostNamed = 5

// sayLost tells of marks that were not applied. A relay that wakes up after others took its lanes has many, and the
// others have marked those rows.
func (s *settler) sayLost(batch []settling, gone map[RowID]bool) {
	others, changed := 0, 0
	for i := range batch {
		e, out := batch[i].event, &batch[i].out
		switch {
		case !gone[e.Row]:
		case out.State == StateSent && !s.owner.has(e):
			others++
		default:
			if changed++; changed <= mostNamed {
				s.log.Warn("row not updated: it changed after it was read",
					append(eventAttrs(e, e.RetryCount), "row", string(e.Row), "outcome", string(out.State))...)
			}
		}
	}
	if changed > mostNamed {
		s.log.Warn("more rows not updated: they changed after they were read", "events", changed-mostNamed)
	}
	if others > 0 {
		s.log.Info("skipped marking rows whose lanes now belong to another relay", "events", others)
	}
}

// ours leaves out verdicts on events whose lane another relay has by now: they are its to judge. So are those that follow
// marks that were not written at a stop: in the table an earlier event of the key may be one to be sent still, and the
// next relay would hold that one behind the verdict.
func (s *settler) ours(batch []settling) []settling {
	return slices.DeleteFunc(batch, func(b settling) bool {
		if b.out.State == StateSent || b.out.State == StateNew || !s.left && s.owner.has(b.event) {
			return false
		}
		s.gate.Return(&b.event.order)
		s.budget.Release(b.event.takeShare())
		return true
	})
}

// note remembers when an event that failed at no cost is due again: until then its work is not done.
func (s *settler) note(out *Outcome) {
	if out.State != StateFailed || out.Attempt {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if due := time.Now().Add(out.RetryAfter); due.After(s.back) {
		s.back = due
	}
}

// expects says whether events that failed at no cost are still to come back. The margin is for the
// database's clock and the pause between two reads.
func (s *settler) expects(now time.Time) bool {
	const margin = time.Second
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.back.IsZero() && now.Before(s.back.Add(margin))
}

// writing is one set of outcomes on its way.
type writing struct {
	batch    []settling
	outs     []Outcome // of batch
	repeated bool      // a try failed in a way that may have written some: rows of ours may be lost now
	counted  []RowID   // markResult.counted of the failed tries
}

// pick takes out of w what is not this relay's to write any more. Every try begins with it: lanes move while a database
// does not answer, and a verdict that came then would change the row of an event that its new owner has sent.
func (s *settler) pick(w *writing) {
	w.batch = s.ours(w.batch)
	w.outs = make([]Outcome, len(w.batch))
	for i := range w.batch {
		w.outs[i] = w.batch[i].out
		w.outs[i].Attempt = w.outs[i].Attempt && !slices.Contains(w.counted, w.outs[i].Row)
	}
}

// write calls the store until the database answers. Outcomes are kept meanwhile: Kafka has acknowledged.
func (s *settler) write(ctx context.Context, w *writing) (markResult, error) {
	for ctx.Err() == nil {
		if s.pick(w); len(w.outs) == 0 {
			return markResult{}, nil
		}
		result, err := writeMarks(ctx, s.store, w.outs)
		if err == nil && w.repeated {
			err = s.store.awaitStandby(ctx)
		}
		if err == nil {
			s.trouble.reset()
			s.status.marked()
			return result, nil
		}
		w.repeated = true
		w.counted = append(w.counted, result.counted...)
		if ctx.Err() != nil {
			break
		}
		s.status.trouble(err)
		s.log.Warn("cannot mark rows; retrying", "events", len(w.outs), "error", err.Error())
		select {
		case <-time.After(s.trouble.next()):
		case <-ctx.Done():
		}
	}
	return s.writeLast(ctx, w)
}

// writeLast makes the one try that is left when ctx has ended.
func (s *settler) writeLast(ctx context.Context, w *writing) (markResult, error) {
	s.pick(w)
	if errors.Is(context.Cause(ctx), ErrOwnershipLost) {
		// That Kafka has a record stays true whoever owns the table now; verdicts are the new owner's.
		w.outs = slices.DeleteFunc(w.outs, func(o Outcome) bool { return o.State != StateSent })
	}
	if len(w.outs) == 0 {
		return markResult{}, context.Cause(ctx)
	}
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	result, err := writeMarks(last, s.store, w.outs)
	if err == nil && w.repeated {
		err = s.store.awaitStandby(last)
	}
	return result, err
}
