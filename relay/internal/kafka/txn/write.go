package txn

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
	"github.com/postrider/postrider/relay/internal/task"
)

// write is one call of Write. If the broker refuses a record, the transaction is aborted and the next one leaves that
// record out. The records that remain are committed together, in one transaction.
type write struct {
	*Producer
	recs     []event.Record
	callback func(int, event.Result)

	places         []place // by record
	reported       []bool  // by record
	pending        []int   // the records that were unreported when the latest transaction began, in order
	isolatingSince time.Time

	// Health and Close read these. topics is set before progressAt.
	topics          []string
	transactionalID atomic.Value // a string
	unreported      atomic.Int64
	bytes           atomic.Int64
	progressAt      atomic.Int64 // in Unix nanoseconds; 0 before the first transaction
}

// place is where a record goes.
type place struct {
	plan      *topics.Plan
	partition int32
}

var (
	errBatchRejected = errors.New("the brokers reject the records as a batch but accept them individually")
	errRebalancing   = errors.New("the group is rebalancing")
)

func (p *Producer) newWrite(recs []event.Record, callback func(int, event.Result)) *write {
	w := &write{Producer: p, recs: recs, callback: callback, places: make([]place, len(recs)), reported: make([]bool, len(recs))}
	w.unreported.Store(int64(len(recs)))
	return w
}

func (w *write) madeProgress() { w.progressAt.Store(time.Now().UnixNano()) }

func (w *write) lastProgress() (at time.Time, started bool) {
	nanos := w.progressAt.Load()
	return time.Unix(0, nanos), nanos > 0
}

// run reports every record, unless the Producer is closed first.
func (w *write) run(ctx context.Context) {
	if w.plan(ctx); len(w.pending) == 0 {
		return
	}
	select {
	case s := <-w.free:
		s = w.bestSlot(s)
		if w.madeProgress(); !w.send(ctx, s) {
			w.free <- s
		}
	case <-ctx.Done():
		w.failAll(conn.Cancelled())
	case <-w.life.Done():
	}
}

// plan finds each record's partition, or reports why it has none.
func (w *write) plan(ctx context.Context) {
	w.conn.AwaitThrottle(ctx, w.closing)
	ctx, cancel := w.conn.Step(ctx, w.conn.Options.ResponseTimeout)
	defer cancel()
	planner := w.cache.Plan(ctx, w.recs, w.unresponsive.leftOut)
	w.pending = make([]int, 0, len(w.recs))
	size := 0
	for i := range w.recs {
		plan, partition, failure := planner.Place(ctx, &w.recs[i])
		if failure != nil {
			w.report(i, event.Result{Failure: failure})
			continue
		}
		w.places[i], w.pending = place{plan, partition}, append(w.pending, i)
		size += recordsize.Of(&w.recs[i])
	}
	w.bytes.Store(int64(size))
	w.topics = planner.Topics()
}

func (w *write) report(i int, r event.Result) {
	w.reported[i] = true
	w.unreported.Add(-1)
	if w.conn.Hold(1) { // Nothing is reported after Close.
		defer w.conn.Done()
		w.callback(i, r)
	}
}

func (w *write) failAll(f *event.Failure) {
	for i := range w.reported {
		if !w.reported[i] {
			w.report(i, event.Result{Failure: f})
		}
	}
	w.pending = nil
}

// send runs transactions until one commits or no record is left. It reports whether the slot stays in use, as it does if a
// transaction has committed or may have.
func (w *write) send(ctx context.Context, s *slot) (slotInUse bool) {
	for tries := 0; ; tries++ {
		w.dropUnowned()
		switch {
		case len(w.pending) == 0:
			return false
		case w.life.Err() != nil:
			return true
		case ctx.Err() != nil:
			w.failAll(conn.Cancelled())
			return false
		}
		x := w.newTransaction(s, w.pending)
		result, err := x.run(w.life, false) // A transaction that has begun is finished, even if ctx ends.
		switch result {
		case committed:
			w.reportCommitted(x)
			return true
		case closed:
			return true
		case rejected:
			before := w.unreported.Load()
			if shrunk := w.handleRejections(x); shrunk || w.unreported.Load() < before {
				tries = -1
			}
			err = errBatchRejected
		case fenced:
			err = fmt.Errorf("%w: %w", errRebalancing, err)
		}
		if f := w.giveUpFor(err); f != nil {
			w.failAll(f)
			return false
		}
		if tries > 0 || tries == 0 && result == failed {
			w.backOff(ctx, tries)
		}
	}
}

func (w *write) backOff(ctx context.Context, tries int) {
	either, cancel := context.WithCancel(w.life)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	task.Sleep(either, w.conn.Config.Backoff(tries))
}

// dropUnowned reports the records of lanes that have gone to another relay, and updates pending.
func (w *write) dropUnowned() {
	owned := map[int32]bool{}
	for _, i := range w.pending {
		r := &w.recs[i]
		if w.reported[i] || r.Row == "" {
			continue
		}
		own, known := owned[r.Lane]
		if !known {
			own = w.lanes.Owns(r.Lane)
			owned[r.Lane] = own
		}
		if !own {
			w.report(i, event.Result{Failure: &event.Failure{Class: event.ClassFenced, Code: conn.CodeFenced,
				Text: fmt.Sprintf("lane %d was reassigned to another relay", r.Lane)}})
		}
	}
	w.pending = slices.DeleteFunc(w.pending, func(i int) bool { return w.reported[i] })
}

// giveUpFor returns the failure for all remaining records if another transaction would not help, and otherwise nil.
func (w *write) giveUpFor(err error) *event.Failure {
	w.control.NoticeError(err)
	f := w.failure(err)
	if at, _ := w.lastProgress(); f.Class == event.ClassRelay || time.Since(at) > w.conn.Stretch(5*w.conn.Options.ResponseTimeout) {
		return f
	}
	return nil
}

func (w *write) reportCommitted(x *transaction) {
	x.allResponded()
	marked := x.onMarked()
	for n := range x.messages {
		m := &x.messages[n]
		r := event.Result{Receipt: m.Receipt()}
		if w.recs[m.Index].Row != "" {
			r.Marked = marked
		}
		w.report(m.Index, r)
	}
	w.pending = nil
}

// failure describes an error of a whole transaction, which is never the fault of one record.
func (p *Producer) failure(err error) *event.Failure {
	f := p.conn.Failure(p.control.Name, err)
	switch {
	case conn.IsTopicGone(err):
		f.Class, f.Grace = event.ClassUnavailable, 0
		f.Hint = diagnosis.Say("the control topic was deleted; the relays automatically recreate it with one partition per lane and reassign the lanes")
	case conn.IsForbidden(err):
		f.Class, f.Hint = event.ClassRelay, p.control.GrantHint(err)
	case errors.Is(err, errRebalancing):
		f.Class, f.Hint = event.ClassUnavailable, diagnosis.Say("the lanes are reassigned automatically")
	case f.Class == event.ClassPermanent, f.Class == event.ClassRetriable:
		f.Class, f.Grace = event.ClassUnavailable, 0
	}
	f.Text = fmt.Sprintf("transaction of %s: %s", p.control.Name, err)
	return f
}
