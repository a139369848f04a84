package relay

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
)

// owner is the relay's LaneKeeper: it knows which lanes are its own and sees to it that what is read, sent
// and marked of a lane happens while it is. Without lanes (other claim modes) everything is its own.
type owner struct {
	n     int32 // lanes; 0 with other claim modes
	flows int32 // with other claim modes keys are spread over these
	store *resolvedStore
	group Lanes
	gate  *gate.Gate
	wake  func()
	hooks Hooks
	log   *slog.Logger
	most  int // doubts that may be loaded
	// status hears of a database that keeps lanes from being taken: without lanes no read asks it.
	status *status
	// patience bounds the wait for what was in flight when a lane was lost that comes back.
	patience time.Duration
	unmarked *unmarked

	// reading holds a token while a Fetch is under way and until its rows are known to be busy, and while
	// the lanes change: no Fetch sees half of a change, and no change overlooks rows that were just read.
	reading chan struct{}
	stale   bool // the Store may read other lanes than mine; guarded by reading

	mu    sync.Mutex
	mine  map[int32]string // by lane, where its reading began; what is here, the Store reads
	turns int              // changes of mine
	since time.Time        // of the last, or of when they were last seen unsettled
	// cut ends the last Fetch.
	cut context.CancelCauseFunc
}

func newOwner(o Options, store *resolvedStore, g *gate.Gate, wake func(), most int, st *status) *owner {
	w := &owner{
		n: o.LaneCount, flows: int32(len(o.Flows)), store: store, group: o.Lanes, gate: g, wake: wake, hooks: o.Hooks, log: o.Logger, most: most,
		status: st, patience: o.DrainTimeout,
		reading: make(chan struct{}, 1), mine: map[int32]string{}, since: time.Now(),
	}
	w.unmarked = newUnmarked(o, w, g)
	return w
}

// place gives an event its lane; without lanes, its flow, for which a cheaper hash will do.
func (w *owner) place(e *Event) {
	text := string(e.Row)
	if e.Key != nil {
		text = *e.Key
	}
	switch {
	case w.n > 1:
		e.order.Lane = LaneOf(text, w.n)
	case w.n == 0 && w.flows > 1:
		e.order.Lane = int32(HashEvent(text) % uint64(w.flows))
	}
}

// has says whether the event is this relay's to send and to judge.
func (w *owner) has(e *Event) bool {
	if w.n == 0 {
		return true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	_, mine := w.mine[e.order.Lane]
	return mine
}

// lanes lists the lanes that are this relay's, in order.
func (w *owner) lanes() []int32 {
	w.mu.Lock()
	defer w.mu.Unlock()
	out := make([]int32, 0, len(w.mine))
	for lane := range w.mine {
		out = append(out, lane)
	}
	slices.Sort(out)
	return out
}

// idle says that there is nothing to read: all lanes are other relays'.
func (w *owner) idle() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.n > 0 && len(w.mine) == 0
}

// standing is how long lanes must have had no change before those that are not this relay's count as
// another's: a relay that died keeps its lanes for the session timeout.
const standing = 15 * time.Second

// waiting says that lanes may still come, so that having nothing to do means nothing: they have changed lately, or they
// cannot be had or taken because a server does not answer.
func (w *owner) waiting() bool {
	w.mu.Lock()
	lacking := int32(len(w.mine)) < w.n
	w.mu.Unlock()
	if !lacking {
		return w.n > 0 && !w.group.Settled() // the takeover has yet to retire the progress that it applied
	}
	settled := w.group.Settled()
	w.mu.Lock()
	defer w.mu.Unlock()
	if !settled {
		w.since = time.Now()
	}
	return time.Since(w.since) < standing
}

// Take implements LaneKeeper.
func (w *owner) Take(ctx context.Context, lanes []TakenLane) error {
	began := time.Now()
	numbers := make([]int32, len(lanes))
	for i := range lanes {
		numbers[i] = lanes[i].Lane
	}
	if err := w.settleDown(ctx, numbers); err != nil {
		return err
	}
	w.gate.AssignLanes(numbers)
	marked, err := w.adopt(ctx, lanes)
	if err != nil {
		if ctx.Err() == nil {
			w.status.trouble(err)
		}
		return err
	}
	said := []any{"lanes", numbers}
	if marked > 0 {
		said = append(said, "marked", marked) // events that the owner before had sent and not marked
	}
	w.log.Info("lanes assigned", append(said, lasted(began)...)...)
	w.hooks.Reclaimed(marked)
	w.hooks.LanesOwned(len(w.lanes()))
	w.wake()
	return nil
}

// adopt marks what earlier owners of the lanes had sent, counts it, and reads the lanes.
func (w *owner) adopt(ctx context.Context, lanes []TakenLane) (marked int, err error) {
	for i := range lanes {
		n, err := w.markSent(ctx, lanes[i].Lane, lanes[i].Sent)
		if err != nil {
			return marked, fmt.Errorf("mark the events already sent on lane %d: %w", lanes[i].Lane, err)
		}
		marked += n
	}
	return marked, w.read(ctx, lanes)
}

// settleDown waits until what was in flight when these lanes were lost before has come down. What then waits for an answer
// of a destination that is silent, as only records outside of transactions do, may stay aloft: its keys wait for it, the
// others do not. Anything else might still be sent, and is waited for again.
func (w *owner) settleDown(ctx context.Context, lanes []int32) error {
	within, cancel := context.WithTimeout(ctx, w.patience)
	defer cancel()
	err := w.gate.WaitForLanes(within, lanes)
	if err == nil {
		return nil
	}
	late, others := w.gate.CountInFlight(lanes)
	if ctx.Err() != nil || others > 0 {
		return fmt.Errorf("wait for %d in-flight events from a previous assignment (timeout %s): %w", late+others, w.patience, err)
	}
	w.log.Warn("events from a previous lane assignment are still unacknowledged; their keys are blocked until Kafka responds",
		"lanes", lanes, "events", late, "waited", w.patience.String())
	return nil
}

// read adds lanes to those that are read, with the gates that their rows in doubt keep shut.
func (w *owner) read(ctx context.Context, lanes []TakenLane) error {
	select {
	case w.reading <- struct{}{}:
		defer func() { <-w.reading }()
	case <-ctx.Done():
		return ctx.Err()
	}
	// First the Store learns of what was lost: a lane that comes back is read anew then, as any other. It could go on where it
	// was, but that others had the lane meanwhile would be one more case to think of.
	if err := w.sync(ctx); err != nil {
		return err
	}
	own := w.own()
	for _, l := range lanes {
		own = append(own, OwnLane{Lane: l.Lane, Low: l.Low})
	}
	w.stale = true // until all of this has come about
	if err := w.store.lanes.Own(ctx, own); err != nil {
		return fmt.Errorf("read the lanes: %w", err)
	}
	ds, err := readDoubts(ctx, w.store, w.most)
	if err != nil {
		return err
	}
	w.gate.AddBarriers(blockingRows(ds))
	w.stale = false
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, l := range lanes {
		w.mine[l.Lane] = l.Low
	}
	w.turns, w.since = w.turns+1, time.Now()
	return nil
}

// own lists the lanes for the Store.
func (w *owner) own() []OwnLane {
	w.mu.Lock()
	defer w.mu.Unlock()
	var own []OwnLane
	for lane, low := range w.mine {
		own = append(own, OwnLane{Lane: lane, Low: low})
	}
	slices.SortFunc(own, func(a, b OwnLane) int { return int(a.Lane - b.Lane) })
	return own
}

// markSent marks rows that an earlier owner had sent and perhaps not marked, and counts them.
func (w *owner) markSent(ctx context.Context, lane int32, sent []SentRow) (marked int, err error) {
	const most = 2000 // rows a statement
	for part := range slices.Chunk(sent, most) {
		by := make(map[RowID]*SentRow, len(part))
		rows := make([]RowID, len(part))
		for i := range part {
			rows[i], by[part[i].Row] = part[i].Row, &part[i]
		}
		left, err := w.store.lanes.Unsettled(ctx, rows)
		if err == nil && len(left) < len(rows) {
			err = w.store.awaitStandby(ctx)
		}
		if err != nil {
			return marked, err
		}
		var outs []Outcome
		for _, u := range left {
			if s := by[u.Row]; s != nil && (s.Event == HashEvent(u.identity()) || s.Event == HashEvent(u.EventID)) { // 66410a9 had no tags
				outs = append(outs, Outcome{Row: u.Row, EventID: u.EventID, Tag: u.Tag, From: u.State, State: StateSent, Receipt: s.Receipt})
			}
		}
		if outs, err = withoutReplayed(ctx, w.store, outs); err != nil {
			return marked, err
		}
		if len(outs) == 0 {
			continue
		}
		w.logRevived(outs)
		result, err := writeMarks(ctx, w.store, outs)
		if err != nil {
			return marked, err
		}
		w.logRecovered(lane, outs, result.rejected)
		w.unmarked.inherit(lane, outs, result.rejected)
		marked += len(outs) - len(result.rejected)
	}
	return marked, nil
}

// Low implements LaneKeeper. The Store's position is that of the lanes it reads, so it holds for a lane only
// if that was among them all the while.
func (w *owner) Low(lane int32) (low string, ok bool) {
	before, mine := w.turn(lane)
	if !mine {
		return "", false
	}
	low = w.store.lanes.Low()
	after, _ := w.turn(lane)
	return low, low != "" && before == after
}

func (w *owner) turn(lane int32) (turn int, mine bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, mine = w.mine[lane]
	return w.turns, mine
}

// Give implements LaneKeeper.
func (w *owner) Give(ctx context.Context, lanes []int32) {
	began := time.Now()
	w.drop(lanes)
	if err := w.gate.WaitForLanes(ctx, lanes); err != nil {
		w.log.Warn("releasing lanes with events still in flight", "lanes", lanes, "took", time.Since(began).String())
		return
	}
	w.log.Info("lanes released", append([]any{"lanes", lanes}, lasted(began)...)...)
}

// Lose implements LaneKeeper.
func (w *owner) Lose(lanes []int32) {
	if len(lanes) == 0 {
		return
	}
	w.log.Warn("lanes lost; another relay may own them now", "lanes", lanes)
	w.hooks.Fenced(len(lanes))
	w.drop(lanes)
}

// drop ends the work on lanes: first nothing of them is sent any more, then a Fetch that is under way is waited
// for. The Store learns of it before the next.
func (w *owner) drop(lanes []int32) {
	w.mu.Lock()
	for _, lane := range lanes {
		delete(w.mine, lane)
	}
	w.turns, w.since = w.turns+1, time.Now()
	w.mu.Unlock()
	w.endFetch()
	defer func() { <-w.reading }()
	w.stale = true
	w.gate.RevokeLanes(lanes)
	w.hooks.LanesOwned(len(w.lanes()))
}

// fetchPatience is how long a change of lanes waits for a Fetch: the other relay's database may well answer.
const fetchPatience = time.Second

var errCutShort = errors.New("the database did not respond during a lane handover")

// fetching gives a Fetch a context that a change of lanes can end.
func (w *owner) fetching(ctx context.Context) (context.Context, context.CancelCauseFunc) {
	ctx, cut := context.WithCancelCause(ctx)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut = cut
	return ctx, cut
}

// endFetch takes the token of reading, from a Fetch that goes on too long by ending it.
func (w *owner) endFetch() {
	for {
		select {
		case w.reading <- struct{}{}:
			return
		case <-time.After(fetchPatience):
		}
		w.mu.Lock()
		if w.cut != nil {
			w.cut(errCutShort)
		}
		w.mu.Unlock()
	}
}

// sync lets the Store read what is this relay's. It is called with the token of reading.
func (w *owner) sync(ctx context.Context) error {
	if !w.stale {
		return nil
	}
	if err := w.store.lanes.Own(ctx, w.own()); err != nil {
		return fmt.Errorf("read the lanes: %w", err)
	}
	w.stale = false
	return nil
}
