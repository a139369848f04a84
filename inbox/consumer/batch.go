package consumer

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"time"

	"github.com/postrider/postrider/inbox"
)

// savepoint is where one event of a batch begins.
const savepoint = "postrider_event"

// entry is one event of a batch.
type entry struct {
	*job
	lane  *held
	fresh bool
	err   error
	tried bool // the handler or the fence had it
}

// together applies what it can of a worker's batch in one transaction or round trip. It leaves out events that have failed
// before, cannot be decoded or may be parked.
//
// It returns false when the work was canceled, because a partition had to go, an event was slow or the connection was lost. The
// events are then to be taken again, each by itself. (Had the transaction committed all the same, the fence would know them.)
func (c *Consumer) together(batch []held) (goOn bool) {
	entries := c.gather(batch)
	if len(entries) < 2 {
		return true
	}
	ctx, cancel := lifeOf(batch)
	defer cancel()
	if len(batch) > 1 && c.o.BatchHandler == nil { // A BatchHandler's time belongs to no single event.
		limit := time.AfterFunc(c.o.slowInBatch(), cancel)
		defer limit.Stop()
		for i := range entries {
			entries[i].limit = limit
		}
	}
	watched, end := c.supervise(ctx, entries[0].job)
	defer end()
	if c.o.Batch == 1 {
		c.inTurn(watched, entries)
	} else {
		c.inOneTransaction(watched, entries)
	}
	if watched.Err() == nil {
		return true
	}
	for i := range entries {
		entries[i].item.alone = true
	}
	return false
}

// slowInBatch is how long one event may hold up the other keys in its batch: 5 seconds by default.
func (o *Options) slowInBatch() time.Duration { return o.stallAfter() / 6 }

// inOneTransaction first tries without savepoints, which cost a round trip an event: the events are
// noted in one statement and the handlers run one after the other. When one of them fails everything is
// rolled back and done again with a savepoint each, so that the failing event takes nothing with it.
func (c *Consumer) inOneTransaction(ctx context.Context, entries []entry) {
	began := time.Now()
	var err error
	if !c.allInOneGo(ctx, entries) {
		err = c.inOne(ctx, entries, c.swiftly)
	}
	if err != nil && ctx.Err() == nil {
		for i := range entries {
			entries[i].fresh, entries[i].err, entries[i].tried = false, nil, false
		}
		err = c.inOne(ctx, entries, c.carefully)
	}
	if err != nil && ctx.Err() != nil {
		return
	}
	took := time.Since(began) / time.Duration(len(entries))
	for i := range entries {
		e := &entries[i]
		if e.lane.stopped || !e.tried && err == nil {
			continue
		}
		if err != nil {
			e.fresh, e.err = false, err
		}
		c.conclude(e.lane.p, e.job, e.fresh, e.err, took)
		e.lane.stopped = !e.item.over
	}
}

// gather decodes the events at the front of each lane that nothing is in the way of.
func (c *Consumer) gather(batch []held) []entry {
	var entries []entry
	for i := range batch {
		h := &batch[i]
		for _, it := range h.items {
			if it.solo() {
				break
			}
			j := c.read(h.p, it)
			if j.broken != nil || h.p.mayBeParked(inbox.KeyText(j.event.Key)) {
				break
			}
			entries = append(entries, entry{job: j, lane: h})
		}
	}
	return entries
}

// allInOneGo is inOneGo for a batch.
func (c *Consumer) allInOneGo(ctx context.Context, entries []entry) (done bool) {
	jobs, events := make([]*job, len(entries)), make([]Event, len(entries))
	for i := range entries {
		jobs[i], events[i] = entries[i].job, entries[i].event
	}
	w, can := c.claim(jobs...)
	if !can || c.observedAll(ctx, events, func() error { _, err := c.inOneGo(ctx, w); return err }) != nil {
		return false
	}
	for i := range entries {
		entries[i].tried, entries[i].fresh = true, true
	}
	return true
}

// inOne runs a way of applying the events in one transaction.
func (c *Consumer) inOne(ctx context.Context, entries []entry, way func(context.Context, *sql.Tx, []entry) error) error {
	tx := &transaction{o: &c.o, ctx: ctx}
	if err := tx.begin(); err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := way(ctx, tx.tx, entries); err != nil {
		return err
	}
	if err := tx.Commit(); err != nil {
		return trouble("commit transaction", err)
	}
	c.repeats.Store(slices.ContainsFunc(entries, func(e entry) bool { return !e.fresh && e.err == nil }))
	return nil
}

// swiftly applies all events without savepoints. Its first error is the end of the transaction.
func (c *Consumer) swiftly(ctx context.Context, tx *sql.Tx, entries []entry) error {
	taker, can := c.fence.(inbox.Taker)
	if !can {
		return c.oneByOne(ctx, tx, entries)
	}
	records := make([]inbox.Record, 0, len(entries))
	for i := range entries {
		if !entries[i].pass() {
			records = append(records, entries[i].record)
		}
	}
	fresh, err := taker.Take(ctx, tx, records)
	if err != nil {
		return trouble("deduplicate events", err)
	}
	for i := range entries {
		e := &entries[i]
		e.tried, e.fresh = true, e.pass()
		if !e.fresh {
			e.fresh, fresh = fresh[0], fresh[1:]
		}
	}
	if c.o.BatchHandler != nil {
		return c.atOnce(ctx, tx, entries)
	}
	for i := range entries {
		e := &entries[i]
		if !e.fresh {
			continue
		}
		if err := c.observed(ctx, e.job, func(ctx context.Context) error { return c.call(ctx, tx, e.event) }); err != nil {
			return err
		}
	}
	return nil
}

// atOnce gives the new events to the handler in one call.
func (c *Consumer) atOnce(ctx context.Context, tx *sql.Tx, entries []entry) error {
	events := make([]Event, 0, len(entries))
	for i := range entries {
		if entries[i].fresh {
			events = append(events, entries[i].event)
		}
	}
	if len(events) == 0 {
		return nil
	}
	return c.observedAll(ctx, events, func() error {
		return c.guard(ctx, events[0], func(ctx context.Context) error { return c.o.BatchHandler(ctx, tx, events) })
	})
}

// oneByOne is swiftly for a fence that takes one event at a time.
func (c *Consumer) oneByOne(ctx context.Context, tx *sql.Tx, entries []entry) error {
	for i := range entries {
		if err := c.applyEntry(ctx, tx, &entries[i]); err != nil {
			return err
		}
	}
	return nil
}

// carefully gives each event a savepoint. An event that fails is rolled back to it, its note in the inbox
// included, and keeps its error; later events of its key are left out. Trouble of the database, which
// may have ended the transaction without a word, ends it.
func (c *Consumer) carefully(ctx context.Context, tx *sql.Tx, entries []entry) error {
	var failed *held
	for i := range entries {
		e := &entries[i]
		if e.lane == failed {
			continue
		}
		if _, err := tx.ExecContext(ctx, "SAVEPOINT "+savepoint); err != nil {
			return trouble("set savepoint", err)
		}
		e.err = c.applyEntry(ctx, tx, e)
		var t *troubleError
		if e.err != nil && (ctx.Err() != nil || errors.As(e.err, &t) || isDatabaseFault(e.err)) {
			return trouble("apply event in a batch", e.err)
		}
		if e.err != nil {
			failed = e.lane
			if _, err := tx.ExecContext(ctx, "ROLLBACK TO SAVEPOINT "+savepoint); err != nil {
				return trouble("roll back to savepoint", err)
			}
		}
		if _, err := tx.ExecContext(ctx, "RELEASE SAVEPOINT "+savepoint); err != nil {
			return trouble("release savepoint", err)
		}
	}
	return nil
}

func (c *Consumer) applyEntry(ctx context.Context, tx *sql.Tx, e *entry) error {
	e.tried = true
	return c.observed(ctx, e.job, func(ctx context.Context) (err error) {
		e.fresh, err = c.guarded(ctx, &transaction{tx: tx}, e.job)
		return err
	})
}

// observed tells the hooks about one run of a handler.
func (c *Consumer) observed(ctx context.Context, j *job, run func(context.Context) error) error {
	if j.limit != nil {
		j.limit.Reset(c.o.slowInBatch())
	}
	ctx, end := c.o.Hooks.start(ctx, j.event)
	err := run(ctx)
	end(err)
	return err
}

// observedAll is observed for several events that are handled in one go.
func (c *Consumer) observedAll(ctx context.Context, events []Event, run func() error) (err error) {
	for i := range events {
		_, end := c.o.Hooks.start(ctx, events[i])
		defer func() { end(err) }()
	}
	return run()
}
