package engine

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

// owner is the relay's LaneKeeper. It tracks the relay's lanes, and ensures that a lane's events are read, sent and
// marked only while the lane is owned. In other claim modes it owns every event.
//
// Revocation is in this file, and assignment in lanes_takeover.go.
type owner struct {
	laneCount int32 // It is 0 in other claim modes.
	flows     int32 // Without lanes, keys are hashed over the flows.
	store     event.Store
	group     event.Lanes
	gate      *gate.Gate
	unmarked  *unmarked
	wake      func()
	hooks     event.Hooks
	log       *slog.Logger
	// status learns of database errors during a takeover, since a relay without lanes makes no read that would fail.
	status *status

	maxBlockingRows int
	drainTimeout    time.Duration // It bounds the wait for the events of a lane's previous assignment.

	// readLock is a mutex that can be awaited in a select. A read holds it until its events are in flight, and a lane
	// change holds it too. No read sees half a change, and no change overlooks rows that were just read.
	readLock chan struct{}
	stale    bool // The store may be reading other lanes than the owned ones. readLock guards it.

	mu          sync.Mutex
	owned       map[int32]string        // The lanes that are read, each with the low watermark at which it began.
	generation  int                     // It counts the changes to owned.
	changedAt   time.Time               // The last change, or when the group was last seen unsettled.
	cancelFetch context.CancelCauseFunc // It cancels the latest Fetch.
}

func newOwner(o Options, store event.Store, g *gate.Gate, wake func(), maxBlockingRows int, st *status) *owner {
	w := &owner{
		laneCount: o.LaneCount, flows: int32(len(o.Flows)), store: store, group: o.Lanes, gate: g, wake: wake,
		hooks: o.Hooks, log: o.Logger, status: st, maxBlockingRows: maxBlockingRows, drainTimeout: o.DrainTimeout,
		readLock: make(chan struct{}, 1), owned: map[int32]string{}, changedAt: time.Now(),
	}
	w.unmarked = newUnmarked(o, w, g)
	return w
}

// setLane sets an event's lane. Without lanes it sets the flow, for which a cheaper hash will do.
func (w *owner) setLane(e *tracked) {
	text := string(e.Row)
	if e.Key != nil {
		text = *e.Key
	}
	switch {
	case w.laneCount > 1:
		e.order.Lane = event.LaneOf(text, w.laneCount)
	case w.laneCount == 0 && w.flows > 1:
		e.order.Lane = int32(event.HashEvent(text) % uint64(w.flows))
	}
}

// owns reports whether this relay may send the event and mark it as failed.
func (w *owner) owns(e *tracked) bool {
	if w.laneCount == 0 {
		return true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	_, owned := w.owned[e.order.Lane]
	return owned
}

// lanes lists the owned lanes in order.
func (w *owner) lanes() []int32 {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]int32, 0, len(w.owned))
	for lane := range w.owned {
		out = append(out, lane)
	}
	slices.Sort(out)
	return out
}

// ownsNothing reports whether there is nothing to read, because other relays own all lanes.
func (w *owner) ownsNothing() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.laneCount > 0 && len(w.owned) == 0
}

// laneQuietPeriod is how long the assignment must be stable before the remaining lanes count as other relays'. A relay
// that has died keeps its lanes for the session timeout.
const laneQuietPeriod = 15 * time.Second

// expectsLanes reports whether more lanes may be assigned, so that being idle does not mean being drained. That is so
// after a recent change, and while an unavailable server prevents an assignment or a takeover.
func (w *owner) expectsLanes() bool {
	w.mu.Lock()
	lacking := int32(len(w.owned)) < w.laneCount
	w.mu.Unlock()
	if !lacking {
		// The takeover may have yet to retire the progress that it applied.
		return w.laneCount > 0 && !w.group.Settled()
	}
	settled := w.group.Settled()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !settled {
		w.changedAt = time.Now()
	}
	return time.Since(w.changedAt) < laneQuietPeriod
}

// storeLanes lists the owned lanes in the form that Store.Own takes.
func (w *owner) storeLanes() []event.OwnLane {
	w.mu.Lock()
	defer w.mu.Unlock()
	var own []event.OwnLane
	for lane, low := range w.owned {
		own = append(own, event.OwnLane{Lane: lane, Low: low})
	}
	slices.SortFunc(own, func(a, b event.OwnLane) int { return int(a.Lane - b.Lane) })
	return own
}

// Low implements LaneKeeper. The store's low watermark covers the lanes that it reads, so it holds for a lane only if
// the assignment did not change during the call.
func (w *owner) Low(lane int32) (low string, ok bool) {
	before, owned := w.generationOf(lane)
	if !owned {
		return "", false
	}
	low = w.store.Low()
	after, _ := w.generationOf(lane)
	return low, low != "" && before == after
}

// Load implements event.LaneKeeper.
func (w *owner) Load() (marked, caughtUp uint64) {
	return w.status.settled.Load(), w.status.caughtUp.Load()
}

// Attempts implements event.LaneKeeper.
func (w *owner) Attempts() *attempts.Counter { return &w.status.attempts }

// HasUnsettled implements event.LaneKeeper.
func (w *owner) HasUnsettled() bool { return w.status.unsettled.Load() > 0 }

// generationOf returns the generation of the assignment, and whether it includes the lane.
func (w *owner) generationOf(lane int32) (generation int, owned bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, owned = w.owned[lane]
	return w.generation, owned
}

// Give implements LaneKeeper. It revokes lanes and waits for their events in flight.
func (w *owner) Give(ctx context.Context, lanes []int32) {
	began := time.Now()
	w.revoke(lanes)
	if err := w.gate.WaitForLanes(ctx, lanes); err != nil {
		w.log.Warn("releasing lanes with events still in flight", "lanes", lanes, "took", time.Since(began).String())
		return
	}
	w.log.Info("lanes released", append([]any{"lanes", lanes}, durationAttrs(began)...)...)
}

// Lose implements LaneKeeper. It revokes lanes without waiting for their events.
func (w *owner) Lose(lanes []int32) {
	if len(lanes) == 0 {
		return
	}
	w.log.Warn("lanes lost; another relay may own them now", "lanes", lanes)
	w.hooks.Fenced(len(lanes))
	w.revoke(lanes)
}

// revoke first stops the lanes' events from being sent, then waits for a running Fetch. The store is told before the
// next one.
func (w *owner) revoke(lanes []int32) {
	w.mu.Lock()
	for _, lane := range lanes {
		delete(w.owned, lane)
	}
	w.generation, w.changedAt = w.generation+1, time.Now()
	w.mu.Unlock()
	w.preemptFetch()
	defer func() { <-w.readLock }()
	w.stale = true
	w.gate.RevokeLanes(lanes)
	w.hooks.LanesOwned(len(w.lanes()))
}

// fetchGrace is how long a revocation waits for a Fetch. The next owner may well be able to reach the database.
const fetchGrace = time.Second

var errFetchPreempted = errors.New("the database did not respond during a lane handover")

// fetchContext returns a context for a Fetch that a revocation can cancel.
func (w *owner) fetchContext(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cancelFetch := context.WithCancelCause(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cancelFetch = cancelFetch
	return ctx, cancelFetch
}

// preemptFetch acquires readLock, and cancels a Fetch that holds it for too long.
func (w *owner) preemptFetch() {
	for {
		select {
		case w.readLock <- struct{}{}:
			return
		case <-time.After(fetchGrace):
		}
		w.mu.Lock()
		if w.cancelFetch != nil {
			w.cancelFetch(errFetchPreempted)
		}
		w.mu.Unlock()
	}
}

// syncStore tells the store which lanes are owned, if that has changed. The caller holds readLock.
func (w *owner) syncStore(ctx context.Context) error {
	if !w.stale {
		return nil
	}
	if err := w.store.Own(ctx, w.storeLanes()); err != nil {
		return fmt.Errorf("read the lanes: %w", err)
	}
	w.stale = false
	return nil
}

// durationAttrs returns a log field with the time since began, if that is long enough to matter.
func durationAttrs(began time.Time) []any {
	const least = 10 * time.Millisecond
	took := time.Since(began)
	if took < least {
		return nil
	}
	return []any{"took", took.Round(time.Millisecond).String()}
}
