package relay

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/engine/budget"
	"github.com/postrider/postrider/relay/internal/engine/gate"
)

// headCheck is how often rows that hold their key for a person's act are looked at again, and how
// many of them at once.
const (
	headCheckEvery = 2 * time.Second
	headCheckRows  = 1000
)

// poller turns a Store into a stream of batches: no pause while there is work, a growing one when idle.
type poller struct {
	store    *resolvedStore
	owner    *owner
	gate     *gate.Gate
	spread   *spread
	interval time.Duration // longest idle pause
	override atomic.Int64  // replaces interval if positive
	maxKeys  int           // closed keys from which new events are no longer read
	log      *slog.Logger
	hooks    Hooks

	pacer     budget.Pacer  // the senders report to it
	adaptive  bool          // see Options.AdaptivePolling
	foundAt   time.Time     // of the last read with events
	emptyRead time.Duration // moving average

	wake      chan struct{} // buffered 1
	reads     uint64
	rests     int // since something was found
	more      bool
	headsAt   time.Time
	overLimit bool
	swept     int64 // what the Store's sweeps had found
	trouble   pause

	blocked        []Blocked // The last snapshot's blocked keys, converted once for each version.
	blockedVersion uint64

	interrupted  bool                 // the last read failed, so the next may be from another server
	claimsLogged map[string]time.Time // by row
	rescanTurn   *int                 // owner.turns at the last rescan
}

func newPoller(o Options, store *resolvedStore, w *owner, g *gate.Gate, s *spread, wake chan struct{}) *poller {
	return &poller{
		store: store, owner: w, gate: g, spread: s, interval: o.PollInterval, maxKeys: o.MaxBlockedKeys,
		log: o.Logger, hooks: o.Hooks, wake: wake, more: true, adaptive: o.AdaptivePolling,
		trouble: pause{first: 100 * time.Millisecond, longest: 3 * time.Second},
	}
}

// read asks once. It returns no events when nothing is due.
func (p *poller) read(ctx context.Context, limit int, maxBytes int64) ([]*Event, error) {
	now := time.Now()
	p.gate.ExpireWaits(now)
	if p.owner.idle() {
		p.more = false
		return nil, nil
	}
	if reused, err := p.busyRowReused(ctx); reused || err != nil {
		p.more = false
		return nil, err
	}
	p.interrupted = true
	if err := p.checkHeads(ctx, now); err != nil {
		return nil, err
	}
	f := Fetch{Limit: limit, MaxBytes: maxBytes, HeadsOnly: p.tooMany()}
	got, evs, err := p.fetch(ctx, f, now)
	if err != nil {
		return nil, err
	}
	p.interrupted = false
	p.trouble.reset()
	p.reportReclaimed(got.Reclaimed)
	p.more = got.More
	p.measure(now, len(evs))
	return evs, nil
}

// fetch asks the Store. The lanes do not change before what it returned is known to be busy.
func (p *poller) fetch(ctx context.Context, f Fetch, now time.Time) (got Fetched, evs []*Event, err error) {
	p.owner.reading <- struct{}{}
	defer func() { <-p.owner.reading }()
	ctx, end := p.owner.fetching(ctx)
	defer end(nil)
	if err := p.owner.sync(ctx); err != nil {
		return got, nil, err
	}
	excluded := p.owner.unmarked.excluded()
	snapshot := p.snapshot(&f)
	if got, err = p.store.Fetch(ctx, f); err == nil {
		err = p.redirect(ctx, got.Events)
	}
	var views []*gate.Event
	if err == nil {
		views = prepareForGate(got.Events)
		p.gate.AddBarriers(blockingRows(got.Doubts))
		if p.gate.HasUnknownRetry(views) {
			// Someone else made it due, perhaps with older rows of its key that a scan by retry time has yet to return.
			_, err = p.reloadDoubts(ctx)
		}
	}
	if err != nil {
		p.gate.Restore(snapshot)
		return got, nil, cmp.Or(context.Cause(ctx), err)
	}
	evs, views = got.Events[:0], views[:0]
	for _, e := range got.Events {
		p.reads++
		e.order.Seq, e.readAt = p.reads, now
		p.owner.place(e)
		if p.owner.has(e) {
			evs, views = append(evs, e), append(views, &e.order)
		}
	}
	p.spread.assign(got.More, now)
	if p.gate.ApplyBarriers(views, !got.More && len(p.store.unclaimed()) == 0) {
		got.More = true // the new heads may be due
	}
	if len(evs) > 0 && p.owner.unmarked.dropReused(ctx, excluded) {
		for _, e := range evs {
			e.order.Behind = true // handed back, and read again after the skipped event
		}
	}
	p.gate.Admit(views)
	return got, evs, nil
}

// noteSwept tells of events that should have been read long before.
func (p *poller) noteSwept() {
	if p.store.sweeper == nil {
		return
	}
	if found := p.store.sweeper.SweepFound(); found > p.swept {
		p.log.Error("a table sweep found events that polling had missed; sending them now",
			"events", found-p.swept, "hint", "unless the status of these rows was changed with SQL, this is a bug in the relay; please report it")
		p.swept = found
	}
}

// checkHeads asks now and then whether rows that hold their key still do: a person may have
// discarded, deleted or repaired them.
func (p *poller) checkHeads(ctx context.Context, now time.Time) error {
	if now.Sub(p.headsAt) < headCheckEvery && !p.gate.NeedsCheck() {
		return nil
	}
	held := p.gate.RowsToCheck(headCheckRows)
	if len(held) > 0 {
		still, err := p.store.StillBlocking(ctx, convertRows[RowID](held))
		if err != nil {
			return err
		}
		p.gate.Checked(held, convertRows[gate.RowID](still))
	}
	p.noteSwept()
	p.headsAt = now
	return nil
}

// tooMany says, and logs once, that the bound on closed keys is reached: then only their heads are
// retried until some open again.
func (p *poller) tooMany() bool {
	over := p.gate.BlockedKeys() >= p.maxKeys
	if over && !p.overLimit {
		p.log.Error("too many keys are blocked by failed or dead events; new events are delayed",
			"blocked_keys", p.maxKeys, "hint", "list them with postrider events list --status FAILED,DEAD, then fix the cause and retry them; relay.retry.on_dead: skip would give up the order of their keys")
	}
	p.overLimit = over
	return over
}
