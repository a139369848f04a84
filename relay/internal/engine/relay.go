package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/record"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/share/budget"
	"github.com/postrider/postrider/relay/internal/task"
)

// MaxBlockedKeys is a relay's Options.MaxBlockedKeys.
const MaxBlockedKeys = 50_000

// Options configures a Relay. It has no defaults, because the configuration has them.
type Options struct {
	Store event.Store
	Claim event.ClaimMode
	// Lanes and LaneCount are required with ClaimLanes.
	Lanes     event.Lanes
	LaneCount int32
	// Flows send concurrently, each the events of its own share of the keys.
	Flows []event.Sink
	// SpreadFrom is how many events must wait for one flow before the others help it (claim: lanes). With 0, each lane
	// always uses its own flow.
	SpreadFrom int

	// CheckRead, if set, must pass before the events of a read are sent. Otherwise they are read again.
	CheckRead func(context.Context, []*event.Event) error

	Router record.Router
	Encode record.Encoder
	Retry  event.Backoff
	OnDead string // OnDeadHold or OnDeadSkip
	// DeadLetterTopic, when set, also gets a copy of each event that becomes DEAD.
	DeadLetterTopic string

	Batch        int           // events per batch
	BatchBytes   int64         // bytes per batch
	PollInterval time.Duration // longest pause when idle
	// BacklogBatch lets a Write join several reads of a backlog, up to this many events.
	BacklogBatch int
	// PromptMarks says that someone else holds a key back until its rows are marked.
	PromptMarks bool
	// BatchInterval is the least time between batches that are not full. An event that arrives alone does not wait.
	BatchInterval time.Duration
	// AdaptivePolling polls more often than PollInterval if an empty read is cheap, above all after recent events.
	AdaptivePolling bool
	// MaxBlockedKeys bounds the gate's memory: with this many blocked keys, new events wait.
	MaxBlockedKeys int
	// ClaimTimeout is the Store's (claim: rows). An event whose claim is older than half of it is returned unsent.
	ClaimTimeout time.Duration
	// DrainTimeout bounds the wait for in-flight records at shutdown, and for those of a lane's previous assignment
	// when it is assigned again.
	DrainTimeout time.Duration
	// UntilDrained ends Run once nothing is due and nothing is in flight. Events that wait for an unavailable
	// destination or for another relay's claim count as in flight. Those that wait for their next attempt do not. If
	// rows cannot be marked and nothing has moved for DrainTimeout, Run returns a Diagnosis that names them.
	UntilDrained bool

	Hooks  event.Hooks
	Logger *slog.Logger
	// Shared holds the memory that the outboxes of a list divide. It is nil for an outbox that has its process to itself.
	Shared *share.Set
}

// ErrOwnershipLost ends Run when the relay loses the table lock. Acknowledged events were marked if the database
// allowed it, and everything else in flight was dropped unmarked. The caller opens a new store and sink and runs again.
var ErrOwnershipLost = errors.New("ownership of the table was lost")

// Relay reads, sends and settles concurrently: the next batch is read while the last is in flight and the one before is
// being marked.
type Relay struct {
	o      Options
	gate   *gate.Gate
	poller *poller
	budget *budget.Budget
	owner  *owner
	send   []*sender // One for each flow.
	spread *spread
	settle settlers
	wake   chan struct{}
	status status
}

// New creates a relay. Nothing runs or connects before Run.
func New(o Options) *Relay {
	if o.Claim != event.ClaimLanes {
		o.LaneCount = 0
	}
	r := &Relay{o: o, wake: make(chan struct{}, wakeBuffer)}
	store := o.Store
	// The budget is three batches: one being read, one in flight, one being marked. Two flows split each read, and need
	// twice as many events to fill their transactions. Without transactions, each event in flight is one that a crash
	// can repeat.
	events := 3 * o.Batch
	if o.Flows[0].Transactional() {
		events *= min(len(o.Flows), 2)
	}
	events = max(events, 3*o.BacklogBatch)
	r.budget = budget.New(budget.Amount{Events: events, Bytes: 3 * o.BatchBytes})
	r.gate = gate.NewGate(gate.Options{
		SkipDead: o.OnDead == event.OnDeadSkip, OpaqueRows: store.OpaqueRows(), HeldByStore: store.HeldKeys().Has,
		Lanes: o.LaneCount, LaneOf: event.LaneOf, OnReopen: r.Wake,
	})
	r.owner = newOwner(o, store, r.gate, r.Wake, r.maxBlockingRows(), &r.status)
	r.spread = newSpread(o, r.gate, r.longestQueue)
	r.poller = newPoller(o, store, r.owner, r.gate, r.spread, r.wake)
	r.settle = newSettlers(o, store, r.owner, r.gate, r.budget, &r.status)
	for i, sink := range o.Flows {
		s := newSender(o, sink, r.owner, r.gate, r.budget, r.settle.of(i), &r.status)
		s.idle, r.send = r.poller.sent, append(r.send, s)
	}
	return r
}

// Wake ends an idle pause: call it after a local commit. It never blocks.
func (r *Relay) Wake() { task.Signal(r.wake) }

// SetPollInterval replaces Options.PollInterval from the next pause on; zero restores it. It is for callers that
// call Wake after every commit, and may be called during Run.
func (r *Relay) SetPollInterval(d time.Duration) { r.poller.override.Store(int64(d)) }

// Run relays until ctx ends, then drains: events in flight are awaited up to DrainTimeout and marked, and those not
// sent yet are released. It returns nil after a clean shutdown (or when drained, with UntilDrained), ErrOwnershipLost,
// or a fatal error. The store and the sink are closed in every case.
func (r *Relay) Run(ctx context.Context) error {
	if set := r.o.Shared; set != nil {
		account := set.Memory.Open()
		defer account.Close()
		r.budget.Share(account)
	}
	r.allowLinger()
	err := r.run(ctx)
	if cerr := r.o.Store.Close(); cerr != nil && err == nil {
		err = fmt.Errorf("close store: %w", cerr)
	}
	return err
}

// run acquires the table and rebuilds the gate, then starts the pipeline.
func (r *Relay) run(ctx context.Context) error {
	var former *string // Who held the table when this relay started.
	standbyCtx, acquired := context.WithCancel(ctx)
	var reminding sync.WaitGroup
	lost, err := r.o.Store.Acquire(ctx, func(holder string) {
		former = &holder
		r.status.standby(holder)
		r.logStandby(standbyCtx, &reminding, holder)
	})
	acquired()
	reminding.Wait()
	if err != nil {
		r.closeAll(ctx)
		if ctx.Err() != nil {
			return nil
		}
		return fmt.Errorf("acquire the table: %w", err)
	}
	r.status.active()
	if former != nil {
		r.o.Logger.Info("the table is free, taking over", "from", *former)
	}
	if r.o.Claim != event.ClaimLanes {
		if err := r.loadBlockingRows(ctx); err != nil {
			r.closeAll(ctx)
			return err
		}
	}
	r.o.Logger.Info("relaying", "claim", string(r.o.Claim))
	return r.runStages(ctx, lost)
}

// runStages runs the pipeline until it has drained. The stages stop in order: the reader, the senders, the settlers,
// and last the lane group. lost is closed if the table lock is lost.
func (r *Relay) runStages(ctx context.Context, lost <-chan struct{}) error {
	// drainCtx outlives ctx by the drain timeout. It ends at once when the table lock is lost: another relay may be
	// active from then on, so any further result or mark would be a guess.
	drainCtx, abort := context.WithCancelCause(context.WithoutCancel(ctx))
	defer abort(nil)
	readCtx, stopReading := context.WithCancel(ctx)
	defer stopReading()
	defer context.AfterFunc(readCtx, func() {
		if task.Sleep(drainCtx, r.o.DrainTimeout) {
			abort(context.DeadlineExceeded)
		}
	})()

	g := new(errgroup.Group)
	done := make(chan struct{}) // It is closed when the senders have ended.
	g.Go(func() error {
		select {
		case <-lost:
			stopReading()
			abort(ErrOwnershipLost)
		case <-done:
		}
		return nil
	})
	lanesCtx, leaveGroup := context.WithCancel(context.WithoutCancel(ctx))
	g.Go(func() error { return r.runLanes(lanesCtx, stopReading) })
	g.Go(func() error {
		defer r.closeQueues()
		defer stopReading()
		fetchCtx, stopFetching := r.fetchContext(readCtx, drainCtx)
		defer stopFetching()
		return r.read(readCtx, fetchCtx)
	})
	g.Go(func() error {
		defer r.settle.end()
		defer close(done)
		r.sendAll(readCtx, drainCtx)
		return nil
	})
	g.Go(func() error {
		defer leaveGroup()
		r.settle.run(drainCtx)
		return nil
	})
	err := g.Wait()
	if errors.Is(context.Cause(drainCtx), ErrOwnershipLost) {
		return ErrOwnershipLost
	}
	return err
}

// runLanes stays in the lane group until everything is settled, so that the lanes of events in flight at shutdown do
// not move before those are marked.
func (r *Relay) runLanes(lanesCtx context.Context, stopReading func()) error {
	if r.o.Claim != event.ClaimLanes {
		return nil
	}
	defer stopReading()
	if err := r.o.Lanes.Run(lanesCtx, r.owner); err != nil {
		if diagnosis.As(err) != nil { // It names its own subject.
			return err
		}
		return fmt.Errorf("join the lane group: %w", err)
	}
	return nil
}

// sendAll runs the flows concurrently.
func (r *Relay) sendAll(readCtx, drainCtx context.Context) {
	var wg sync.WaitGroup
	for _, s := range r.send {
		wg.Go(func() { s.run(readCtx, drainCtx) })
	}
	wg.Wait()
}

func (r *Relay) closeQueues() {
	for _, s := range r.send {
		s.queue.Close()
	}
}

// closeAll closes the sinks and the lane group of a relay that never started.
func (r *Relay) closeAll(ctx context.Context) {
	for _, s := range r.o.Flows {
		_ = s.Close(ctx)
	}
	if r.o.Claim == event.ClaimLanes {
		ended, cancel := context.WithCancel(ctx)
		cancel()
		_ = r.o.Lanes.Run(ended, r.owner)
	}
}
