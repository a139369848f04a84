package engine

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/gate"
	"github.com/postrider/postrider/relay/internal/event"
)

// poller turns a Store into a stream of batches. Only the reader's goroutine changes it, except for override.
type poller struct {
	store   event.Store
	owner   *owner
	gate    *gate.Gate
	spread  *spread
	maxKeys int // With this many blocked keys, new events are no longer read.
	log     *slog.Logger
	hooks   event.Hooks
	check   func(context.Context, []*event.Event) error // See Options.CheckRead.

	// These set the pause between reads; see read_pause.go.
	interval   time.Duration // The longest idle pause.
	override   atomic.Int64  // It replaces interval if positive.
	adaptive   bool          // See Options.AdaptivePolling.
	spacing    time.Duration // See Options.BatchInterval.
	wake       chan struct{}
	sent       chan struct{} // A sender signals that it has emptied its queue.
	more       bool          // The last read left due events behind.
	foundAt    time.Time     // The start of the last read with events.
	wakes      int           // Calls of Wake since then.
	laggedAt   time.Time     // See lagMemory.
	cameDueAt  time.Time     // See dueMemory.
	firstPause time.Duration // It began the current series of pauses.
	pauses     int           // The position in that series.
	emptyRead  time.Duration // The moving average of the time that an empty read takes.
	errorDelay retryDelay

	// These track blocked keys; see read_blockers.go.
	blocked        []event.Blocked // The last snapshot's blocked keys, converted once for each version.
	blockedVersion uint64
	recheckedAt    time.Time
	overLimit      bool
	aheadLogged    time.Time

	reads        uint64               // Events read so far.
	swept        int64                // The last value of SweepFound.
	interrupted  bool                 // The last read failed, so the next may be from another server.
	claimsRows   bool                 // The claim mode is ClaimRows.
	strayClaims  bool                 // The last read failed, and may have claimed rows. Their keys wait until those claims expire.
	claimsLogged map[string]time.Time // When each unclaimable row was last logged.
	rescannedIn  *int                 // The owner's generation at the last rescan.
}

func newPoller(o Options, store event.Store, w *owner, g *gate.Gate, s *spread, wake chan struct{}) *poller {
	return &poller{
		store: store, owner: w, gate: g, spread: s, interval: o.PollInterval, maxKeys: o.MaxBlockedKeys,
		log: o.Logger, hooks: o.Hooks, wake: wake, more: true, adaptive: o.AdaptivePolling, spacing: o.BatchInterval,
		sent: make(chan struct{}, 1), errorDelay: retryDelay{first: 100 * time.Millisecond, longest: 3 * time.Second},
		claimsRows: o.Claim == event.ClaimRows, check: o.CheckRead,
	}
}

// read polls once. It returns no events when nothing is due.
func (p *poller) read(ctx context.Context, limit int, maxBytes int64) ([]*tracked, error) {
	now := time.Now()
	p.takeWakes()
	p.gate.ExpireWaits(now)
	if p.owner.ownsNothing() {
		p.more = false
		return nil, nil
	}
	if reused, err := p.busyRowReused(ctx); reused || err != nil {
		p.more = false
		return nil, err
	}
	p.interrupted = true
	if err := p.recheckBlockingRows(ctx, now); err != nil {
		return nil, err
	}
	f := event.Fetch{Limit: limit, MaxBytes: maxBytes, HeadsOnly: p.tooManyBlocked()}
	got, evs, err := p.fetch(ctx, f, now)
	if err != nil {
		return nil, err
	}
	p.interrupted = false
	p.errorDelay.reset()
	p.logAhead(now)
	p.reportReclaimed(got.Reclaimed)
	p.more = got.More
	p.measure(now, evs)
	return evs, nil
}

// fetch queries the store and admits the events to the gate. It holds readLock throughout, so the lanes cannot change
// before those events are in flight.
func (p *poller) fetch(ctx context.Context, f event.Fetch, now time.Time) (got event.Fetched, evs []*tracked, err error) {
	p.owner.readLock <- struct{}{}
	defer func() { <-p.owner.readLock }()
	ctx, end := p.owner.fetchContext(ctx)
	defer end(nil)
	if err := p.owner.syncStore(ctx); err != nil {
		return got, nil, err
	}
	excluded := p.owner.unmarked.excluded()
	snapshot := p.snapshot(&f)
	got, read, err := p.query(ctx, f)
	if err != nil {
		p.gate.Restore(snapshot)
		p.gate.Reread(viewsOf(read)) // The store has moved past these events.
		return got, nil, cmp.Or(context.Cause(ctx), err)
	}
	evs = read[:0]
	for _, e := range read {
		p.reads++
		e.order.Seq, e.readAt = p.reads, now
		p.owner.setLane(e)
		if p.owner.owns(e) {
			evs = append(evs, e)
		}
	}
	views := viewsOf(evs)
	p.spread.assign(got.More, len(evs), now)
	if p.gate.ApplyBarriers(views, !got.More && len(p.store.Unclaimed()) == 0) {
		got.More = true // The new heads may be due, or new barriers may have older rows.
	}
	if len(evs) > 0 && p.owner.unmarked.dropReused(ctx, excluded) {
		for _, e := range evs {
			e.order.Behind = true // It is returned, and read again after the skipped event.
		}
	}
	p.gate.Admit(views)
	return got, evs, nil
}

// query runs the statements of one read. If one fails after the Fetch, it returns the fetched events with the error.
func (p *poller) query(ctx context.Context, f event.Fetch) (got event.Fetched, evs []*tracked, err error) {
	if p.strayClaims {
		if _, err := p.reloadBlockingRows(ctx); err != nil {
			return got, nil, err
		}
	}
	defer func() { p.strayClaims = err != nil && p.claimsRows }()
	if got, err = p.store.Fetch(ctx, f); err != nil {
		return event.Fetched{}, nil, err
	}
	evs = track(got.Events)
	p.gate.AddBarriers(blockingRows(got.Doubts))
	if err = p.checkPublishable(ctx, got); err != nil {
		return got, evs, err
	}
	if err = p.redirect(ctx, evs); err == nil && p.gate.HasUnknownRetry(viewsOf(evs)) {
		// Someone else made it due, perhaps with older rows of its key that a scan by retry time has yet to return.
		_, err = p.reloadBlockingRows(ctx)
	}
	return got, evs, err
}

// checkPublishable fails if events that were just read must not be published yet.
func (p *poller) checkPublishable(ctx context.Context, got event.Fetched) error {
	if len(got.Events) == 0 {
		return nil
	}
	if p.check != nil {
		if err := p.check(ctx, got.Events); err != nil {
			return err
		}
	}
	if got.AwaitStandby == nil {
		return nil
	}
	return got.AwaitStandby(ctx)
}

// logSweep reports events that polling should have found long ago.
func (p *poller) logSweep() {
	if found := p.store.SweepFound(); found > p.swept {
		p.log.Error("a table sweep found events that polling had missed; sending them now",
			"events", found-p.swept,
			"hint", "unless the status of these rows was changed with SQL, "+
				"this is a bug in the relay; please report it")
		p.swept = found
	}
}

// redirect applies the topics that an operator has chosen. Only an event with a retry count can have one, so others
// cost no query.
func (p *poller) redirect(ctx context.Context, evs []*tracked) error {
	var rows []event.RowID
	for _, e := range evs {
		if e.RetryCount > 0 {
			rows = append(rows, e.Row)
		}
	}
	if len(rows) == 0 {
		return nil
	}
	topics, err := p.store.Redirects(ctx, rows)
	for _, e := range evs {
		if topic := topics[e.Row]; topic != "" {
			e.Topic, e.redirected = topic, true
		}
	}
	return err
}
