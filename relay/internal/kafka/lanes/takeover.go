package lanes

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/relay/internal/task/attempts"
)

const (
	// firstStepTimeout bounds each request of a takeover, because a client that remembers a dead coordinator gets no
	// response at all. If an attempt times out, the next waits twice as long, up to request.timeout.ms.
	firstStepTimeout = 2 * time.Second
	// commitEvery is how often the low watermarks of idle lanes are committed. Busy lanes commit theirs with each
	// transaction. While another commit is pending, they cannot use the offset metadata and must write a progress record.
	commitEvery = 5 * time.Second
	// retireAfter is how long a lane must be idle before its marked rows are removed from the committed progress. Until
	// then a takeover would mark such a row again, even if an operator has reset it.
	retireAfter = 250 * time.Millisecond
	// retireBesideTraffic replaces retireAfter while other lanes are busy. The lane's next event is then likely to come soon,
	// and its transaction removes those rows at no cost.
	retireBesideTraffic = 2 * time.Second
)

// maintain takes lanes over as they are assigned, and commits the offsets of idle lanes, until ctx ends.
func (g *Group) maintain(ctx context.Context) {
	tick := time.NewTicker(g.topic.Conn.Options.Shared.Interval(commitEvery))
	defer tick.Stop()
	// One of these is nil at any time, so that an idle relay has no retire timer running.
	var retire <-chan time.Time
	outdated := g.Ownership.outdated
	t := &takeover{Group: g, stepTimeout: firstStepTimeout}
	for pause := control.MinBackoff; ctx.Err() == nil; {
		if !t.attempt(ctx) {
			select {
			case <-ctx.Done():
			case <-g.assigned:
			case <-time.After(pause):
			}
			pause = min(2*pause, control.MaxBackoff)
			continue
		}
		pause = control.MinBackoff
		select {
		case <-ctx.Done():
		case <-g.assigned:
		case <-outdated:
			outdated, retire = nil, time.After(retireAfter)
		case <-retire:
			outdated, retire = g.Ownership.outdated, nil
			if idle := g.Ownership.takeOutdated(); len(idle) > 0 {
				g.committer.commitChanged(ctx, idle) // The periodic commit covers a failure.
			}
		case <-tick.C:
			g.refreshLows(g.Ownership.inPhase(owned))
			g.committer.commitChanged(ctx, g.Ownership.idleFor(commitEvery))
		}
	}
}

// takeover makes assigned lanes owned. Only the goroutine of maintain uses it.
type takeover struct {
	*Group
	stepTimeout time.Duration
}

// attempt reports whether nothing is left to take over. A failed attempt keeps the lanes that it has completed.
func (t *takeover) attempt(ctx context.Context) (done bool) {
	ctx, lanes, m := t.Ownership.beginTakeover(ctx)
	defer t.Ownership.endTakeover()
	if len(lanes) == 0 {
		return true
	}
	began := time.Now()
	taken, ends, err := t.recover(ctx, lanes)
	var claimErr error
	if len(taken) > 0 {
		claimErr = t.claim(ctx, taken, ends, m)
	}
	if claimErr != nil {
		err = claimErr
	} else if err != nil {
		t.topic.Reconnect(ctx, err)
	}
	if err == nil || ctx.Err() != nil {
		t.stepTimeout = firstStepTimeout
		return ctx.Err() == nil
	}
	t.log.Warn("cannot take over lanes; retrying", "lanes", slices.DeleteFunc(lanes, t.Ownership.Owns), "error", err)
	t.topic.NoticeError(err)
	t.standby.takeovers.Failed(attempts.Takeover)
	if time.Since(began) >= t.stepTimeout { // The cluster may only be slow.
		t.stepTimeout = min(2*t.stepTimeout, max(t.topic.Conn.Config.RequestTimeout, firstStepTimeout))
	}
	return false
}

func (t *takeover) step(ctx context.Context, request func(context.Context) error) error {
	ctx, cancel := t.topic.Conn.Step(ctx, t.stepTimeout)
	defer cancel()
	return request(ctx)
}

// recover returns what previous owners have published and perhaps not marked, and where the lanes' partitions end. When it
// returns, no transaction that another relay began can commit for these lanes. It leaves out the lanes whose leaders do
// not answer, and then returns the others together with an error.
func (t *takeover) recover(ctx context.Context, lanes []int32) (taken []event.TakenLane, ends map[int32]control.Edge, err error) {
	if err := t.step(ctx, t.committer.reinitialize); err != nil {
		return nil, nil, err
	}
	offsets, err := t.awaitFinalOffsets(ctx, lanes)
	if err != nil {
		return nil, nil, err
	}
	if err := t.guard.Facts.Inherit(ctx, offsets); err != nil {
		if setup := diagnosis.As(err); setup != nil {
			t.fail(setup)
		}
		return nil, nil, err
	}
	unanswered := t.step(ctx, func(ctx context.Context) (err error) {
		ends, err = t.topic.Ends(ctx, lanes, control.HighWatermark)
		return err
	})
	lanes = slices.Sorted(maps.Keys(ends))
	taken = make([]event.TakenLane, len(lanes))
	ranges, damaged := make([]control.Range, len(lanes)), make([]error, len(lanes))
	for i, lane := range lanes {
		o := offsets[lane]
		if o.Metadata.Run != t.topic.Run { // Its owner may have seen topics grow.
			t.topic.Conn.Network.Partitions.Expire()
		}
		inline, err := o.Metadata.Rows()
		if err != nil {
			damaged[i] = control.Unreadable(lane, "offset metadata", err)
		}
		taken[i] = event.TakenLane{Lane: lane, Low: o.Metadata.Low, Sent: inline}
		ranges[i] = control.Range{Lane: lane, From: max(o.Offset, 0), To: ends[lane].Offset, Visit: func(r *kgo.Record) {
			rows, err := progress.Decode(r.Value)
			// Without an offset the whole partition is read. That includes unreadable records which `postrider lanes reset`
			// has skipped, so they must not stop the takeover.
			if err != nil && o.Offset >= 0 && damaged[i] == nil {
				damaged[i] = control.Unreadable(lane, fmt.Sprint("offset ", r.Offset), err)
			}
			taken[i].Sent = append(taken[i].Sent, rows...)
		}}
	}
	if err := t.topic.Read(ctx, ranges...); err != nil {
		return nil, nil, err
	}
	if err := errors.Join(damaged...); err != nil {
		if setup := diagnosis.As(err); setup != nil {
			t.fail(setup)
		}
		return nil, nil, err
	}
	var old []*[]event.SentRow
	for i := range taken {
		if offsets[taken[i].Lane].Lost() {
			taken[i].Sent = t.topic.WithOwnEventIDs(taken[i].Sent)
			old = append(old, &taken[i].Sent)
		}
	}
	if err := t.topic.DropReplays(ctx, old...); err != nil {
		return nil, nil, err
	}
	return taken, ends, unanswered
}

// awaitFinalOffsets waits until no previous owner can change the lanes' offsets. It fences those that have left the group at
// once, and gives the others a moment to end their transactions themselves. A transaction that cannot change the offsets
// only holds up readers, and is left to the background, so that an unresponsive broker does not delay the takeover.
func (t *takeover) awaitFinalOffsets(ctx context.Context, lanes []int32) (map[int32]control.Offset, error) {
	for began := time.Now(); ; {
		offsets, err := t.fetchOffsets(ctx, lanes, true)
		unstable := errors.Is(err, control.ErrUnstable)
		if unstable {
			offsets, err = t.fetchOffsets(ctx, lanes, false) // They name the owners of those transactions.
		}
		if err != nil {
			return nil, err
		}
		byLane := make(map[int32]control.Offset, len(offsets))
		for _, o := range offsets {
			if err := t.guard.CheckLane(o); err != nil {
				t.fail(err)
				return nil, err
			}
			byLane[o.Lane] = o
		}
		if !unstable {
			t.topic.RememberOwners(offsets)
			return byLane, nil
		}
		err = t.step(ctx, func(ctx context.Context) error { return t.topic.FenceDepartedOwners(ctx, offsets) })
		if time.Since(began) > control.FenceAfter {
			for _, owner := range control.Owners(offsets) {
				err = errors.Join(err, t.step(ctx, func(ctx context.Context) error { return t.topic.Fence(ctx, owner.Run) }))
			}
			err, began = errors.Join(err, t.topic.FenceDeparted(ctx)), time.Now()
		}
		if err == nil && !task.Sleep(ctx, 10*time.Millisecond) {
			err = ctx.Err()
		}
		if err != nil {
			return nil, err
		}
	}
}

func (t *takeover) fetchOffsets(ctx context.Context, lanes []int32, stable bool) ([]control.Offset, error) {
	ctx, cancel := t.topic.Conn.Step(ctx, t.stepTimeout)
	defer cancel()
	return t.topic.FetchOffsets(ctx, lanes, stable)
}

// claim gives the lanes to the engine, which marks the recovered rows, and then commits their offsets under this relay's
// name. Transactions wait for that, because if this relay died with one open, nobody would know whom to fence.
func (t *takeover) claim(ctx context.Context, taken []event.TakenLane, ends map[int32]control.Edge, m control.Member) error {
	if err := t.keeper.take(ctx, taken); err != nil {
		return err
	}
	lanes := make([]int32, len(taken))
	for i, l := range taken {
		lanes[i] = l.Lane
	}
	t.Ownership.beginClaim(taken, ends)
	t.refreshLows(lanes)
	// Rows that could not be marked are saved before the offset moves past the progress that lists them.
	err := t.unmarked.save(ctx, lanes)
	if err == nil {
		err = t.committer.commit(ctx, lanes, &m)
	}
	lost, drain := t.Ownership.endClaim(lanes, m, err == nil)
	t.keeper.lose(lost)
	t.giveBack(ctx, drain)
	return err
}

// giveBack drains lanes whose claim did not complete. With at-least-once delivery their events are being sent already, so
// the next owner must learn of those that could not be marked.
func (t *takeover) giveBack(ctx context.Context, lanes []int32) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.keeper.drainTimeout)
	defer cancel()
	t.keeper.drain(ctx, lanes)
	if len(lanes) > 0 && t.topic.Flows == 0 {
		t.unmarked.trySave(ctx, lanes)
	}
}
