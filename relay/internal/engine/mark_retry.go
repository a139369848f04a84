package engine

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

const (
	// maxUnmarked is the number of rejected marks at which reading stops. Events in flight may still add to it.
	maxUnmarked = 10_000
	// unmarkedBatch is the number of marks retried at a time.
	unmarkedBatch = 2000

	firstMarkRetry   = 250 * time.Millisecond
	longestMarkRetry = 5 * time.Second
)

// unmarkedRow is an outcome that the table has rejected.
type unmarkedRow struct {
	out   event.Outcome
	lane  int32
	cause error
	attrs []any // The event's log fields.
	// event is set for outcomes other than SENT. It stays in flight at the gate, which keeps its key blocked.
	event *tracked
	// release is Result.Marked. It is called once the row is marked or its progress is saved elsewhere.
	release []func()
	tried   uint64 // The last round that singled the row out, or 0.
}

// unmarked retries rejected marks apart from the settlers, and keeps their rows from being read again meanwhile.
type unmarked struct {
	store event.Store
	owner *owner
	gate  *gate.Gate
	log   *slog.Logger

	added   chan struct{} // It wakes run.
	changed chan struct{} // It wakes whoever saves the progress.

	mu        sync.Mutex
	rows      map[event.RowID]*unmarkedRow
	versions  map[int32]uint64 // By lane. It counts the changes to the lane's published rows.
	round     uint64
	changedAt time.Time
}

func newUnmarked(o Options, w *owner, g *gate.Gate) *unmarked {
	return &unmarked{
		store: w.store, owner: w, gate: g, log: o.Logger,
		added: make(chan struct{}, 1), changed: make(chan struct{}, 1),
		rows: map[event.RowID]*unmarkedRow{}, versions: map[int32]uint64{}, round: 1,
	}
}

// adopt takes over the rejected outcomes of a settler's batch.
func (u *unmarked) adopt(batch []pendingMark, rejected map[event.RowID]rejection) {
	if len(rejected) == 0 {
		return
	}
	var rows []*unmarkedRow
	var published []*tracked
	for _, b := range batch {
		if rejected[b.out.Row].err == nil {
			continue
		}
		r := &unmarkedRow{out: b.out, lane: b.event.order.Lane, attrs: eventAttrs(b.event, b.event.RetryCount)}
		if b.marked != nil {
			r.release = []func(){b.marked}
		}
		if b.out.State == event.StateSent {
			published = append(published, b.event)
		} else {
			e := b.event.clone()
			e.Payload, e.Headers = nil, nil // The budget no longer covers them.
			r.event = e
		}
		rows = append(rows, r)
	}
	u.add(rows, rejected) // This comes first, so that a lane is not handed over without them.
	for _, e := range published {
		u.gate.SettleUnmarked(&e.order)
	}
}

// inherit takes over what a lane's earlier owner published and the table still rejects.
func (u *unmarked) inherit(lane int32, outs []event.Outcome, rejected map[event.RowID]rejection) {
	var rows []*unmarkedRow
	for _, o := range outs {
		if rejected[o.Row].err != nil {
			rows = append(rows, &unmarkedRow{out: o, lane: lane})
		}
	}
	u.add(rows, rejected)
}

func (u *unmarked) add(rows []*unmarkedRow, rejected map[event.RowID]rejection) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range rows {
		u.reject(r, rejected[r.out.Row])
		if known := u.rows[r.out.Row]; known != nil {
			r.release = append(r.release, known.release...)
		}
		u.gate.Exclude(gate.RowID(r.out.Row))
		u.rows[r.out.Row] = r
		u.recordChange(r)
		task.Signal(u.added)
	}
	u.logRejected(rows)
}

// reject records a failed attempt. The caller holds the lock, as for recordChange and remove.
func (u *unmarked) reject(r *unmarkedRow, why rejection) {
	if !why.untried {
		r.tried = u.round
	}
	if !why.untried || r.cause == nil {
		r.cause = why.err
	}
	if why.state != "" {
		// The record is in Kafka, whatever has become of the claim or of the state that was read.
		r.out.From, r.out.Claim = why.state, ""
	}
}

func (u *unmarked) recordChange(r *unmarkedRow) {
	u.changedAt = time.Now()
	if r.event == nil {
		u.versions[r.lane]++
		task.Signal(u.changed)
	}
}

func (u *unmarked) remove(r *unmarkedRow) {
	delete(u.rows, r.out.Row)
	u.recordChange(r)
	r.releaseSink()
}

func (r *unmarkedRow) releaseSink() {
	for _, release := range r.release {
		release()
	}
	r.release = nil
}

func (u *unmarked) count() int {
	u.mu.Lock()
	defer u.mu.Unlock()
	return len(u.rows)
}

// run retries until ctx ends.
func (u *unmarked) run(ctx context.Context) {
	for ctx.Err() == nil {
		select {
		case <-u.added:
			u.retryAll(ctx)
		case <-ctx.Done():
		}
	}
}

// finish makes a last attempt for published events, after run has returned.
func (u *unmarked) finish(ctx context.Context) {
	u.returnUnsent(func(*tracked) bool { return true })
	last, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	for u.retry(last) > 0 {
	}
	u.logRemaining("stopping with published events that are not marked")
}

func (u *unmarked) retryAll(ctx context.Context) {
	backoff := retryDelay{first: firstMarkRetry, longest: longestMarkRetry}
	due, logged := time.Now(), time.Now()
	for u.count() > 0 {
		if !task.Sleep(ctx, firstMarkRetry) { // A revoked lane must not wait for the backoff.
			return
		}
		u.returnUnsent(func(e *tracked) bool { return !u.owner.owns(e) })
		if time.Now().Before(due) {
			continue
		}
		if u.retry(ctx) > 0 {
			backoff.reset()
		}
		due = time.Now().Add(backoff.next())
		if time.Since(logged) > time.Minute {
			logged = time.Now()
			u.logRemaining("rows still cannot be marked")
		}
	}
}

// returnUnsent abandons the outcomes of unpublished events: whoever reads them next makes another attempt.
func (u *unmarked) returnUnsent(match func(*tracked) bool) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, r := range u.rows {
		if r.event != nil && match(r.event) {
			u.remove(r)
			u.gate.Return(&r.event.order)
		}
	}
}

// next returns the rows that have waited longest for an attempt of their own.
func (u *unmarked) next() (rows []*unmarkedRow, outs []event.Outcome) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.round++
	rows = slices.SortedFunc(maps.Values(u.rows), func(a, b *unmarkedRow) int {
		return cmp.Or(cmp.Compare(a.tried, b.tried), gate.CompareRows(a.out.Row, b.out.Row))
	})
	rows = rows[:min(len(rows), unmarkedBatch)]
	for _, r := range rows {
		outs = append(outs, r.out)
	}
	return rows, outs
}

// retry makes one attempt and returns the number of rows that need no other.
func (u *unmarked) retry(ctx context.Context) (done int) {
	rows, outs := u.next()
	result, err := writeMarks(ctx, u.store, outs)
	if err == nil && len(result.rejected) < len(outs) {
		err = u.store.AwaitStandby(ctx)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if err != nil {
		for _, r := range rows {
			r.out.Attempt = r.out.Attempt && !slices.Contains(result.counted, r.out.Row)
		}
		if ctx.Err() == nil {
			u.log.Warn("rejected marks could not be retried", "events", len(outs), "error", err)
		}
		return 0
	}
	for _, r := range rows {
		if u.rows[r.out.Row] != r {
			continue // A takeover has replaced it meanwhile.
		}
		if why := result.rejected[r.out.Row]; why.err != nil {
			u.reject(r, why)
			continue
		}
		done++
		u.remove(r)
		switch {
		case r.event == nil:
			u.gate.Include(gate.RowID(r.out.Row))
		case slices.Contains(result.lost, r.out.Row):
			u.gate.SettleLost(&r.event.order, gate.State(r.out.State))
		default:
			u.gate.Settle(&r.event.order, gate.State(r.out.State))
		}
	}
	if result.denied { // Any relay would meet the other rejections.
		u.owner.status.attempts.Failed(attempts.Mark)
	}
	if done > 0 {
		u.owner.status.attempts.Succeeded(attempts.Mark)
		u.log.Info("rejected marks resolved", "events", done, "remaining", len(u.rows))
	}
	return done
}

// UnmarkedChanged implements event.LaneKeeper.
func (w *owner) UnmarkedChanged() <-chan struct{} { return w.unmarked.changed }

// Unmarked implements event.LaneKeeper.
func (w *owner) Unmarked(lane int32) (sent []event.SentRow, version uint64, saved func()) {
	u := w.unmarked
	u.mu.Lock()
	defer u.mu.Unlock()
	var rows []*unmarkedRow
	for _, r := range u.rows {
		if r.lane == lane && r.event == nil {
			rows = append(rows, r)
			sent = append(sent, event.SentRow{Row: r.out.Row, Event: event.HashEvent(r.out.Identity()), Receipt: r.out.Receipt})
		}
	}
	slices.SortFunc(sent, func(a, b event.SentRow) int { return gate.CompareRows(a.Row, b.Row) })
	return sent, u.versions[lane], func() {
		u.mu.Lock()
		defer u.mu.Unlock()
		for _, r := range rows {
			if u.rows[r.out.Row] == r {
				r.releaseSink()
			}
		}
	}
}
