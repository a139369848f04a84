package table

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
	"github.com/postrider/postrider/relay/internal/task"
)

// minLoad is the number of rows loaded at once while their size is unknown or a batch is nearly full.
const minLoad = 64

// batch is one Fetch in progress.
type batch struct {
	*mapped
	request event.Fetch
	event.Fetched
	busy    map[event.RowID]bool
	blocked map[uint64]bool
	bytes   int64
}

// Fetch implements event.Store.
func (s *mapped) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	b := batch{mapped: s, request: f, busy: set(f.Busy), blocked: make(map[uint64]bool, len(f.Blocked))}
	for _, blocked := range f.Blocked {
		b.blocked[hashKey(&blocked.Key)] = true
	}
	s.lookahead.Begin(f) // Each pass holds keys back by itself, so the holds only tell the relay about them.
	err := b.fill(ctx)
	if err == nil {
		err = s.db.CheckMoved(len(f.Busy) > 0)
	}
	if err != nil {
		s.pass = pass{} // it has moved past rows that are not returned
		return event.Fetched{}, fmt.Errorf("fetch: %w", err)
	}
	return b.Fetched, nil
}

func (b *batch) fill(ctx context.Context) error {
	if err := b.db.Ready(ctx, false); err != nil {
		return err
	}
	if err := b.sweep(ctx); err != nil {
		return fmt.Errorf("clean up table %s: %w", b.companion, err)
	}
	b.mu.Lock()
	failed := set(b.failed)
	b.failed = nil
	b.mu.Unlock()
	b.pass.reopen(b.request.Reopened, failed)
	if err := b.addLarge(ctx); err != nil {
		return err
	}
	if err := b.addHeads(ctx); err != nil || b.request.HeadsOnly {
		return err
	}
	if err := b.walk(ctx); err != nil || b.More {
		return err
	}
	// Only a new snapshot can show that nothing is due, so an empty answer waits for one.
	if pause := time.Until(b.pass.notBefore); pause > 0 {
		if b.More = len(b.Events)+len(b.Doubts) > 0; b.More {
			return nil
		}
		if !task.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
	for _, e := range b.Events {
		b.busy[e.Row] = true
	}
	if err := b.startPass(ctx, len(b.busy)); err != nil {
		return err
	}
	err := b.walk(ctx)
	b.More = b.More || b.pass.truncated
	return err
}

// add appends an event, or sets More if it does not fit.
func (b *batch) add(r *row) bool {
	size := r.Size()
	if n := len(b.Events); n >= b.request.Limit || n > 0 && b.bytes+size > b.request.MaxBytes {
		b.More = true
		return false
	}
	r.NotBefore = r.delayed
	b.Events, b.bytes = append(b.Events, &r.Event), b.bytes+size
	return true
}

// addLarge starts the batch with a row that needs most of it. Retries could otherwise keep it out of every batch.
func (b *batch) addLarge(ctx context.Context) error {
	e := b.pass.large
	if b.pass.large = nil; e == nil || b.request.HeadsOnly || !b.needsLoad(e) {
		return nil
	}
	rows, err := b.load(ctx, []event.RowID{e.row})
	if err == nil {
		e.visit = b.visit(e, rows[0])
	}
	return err
}

// addHeads adds the due rows that block a key.
func (b *batch) addHeads(ctx context.Context) error {
	var heads []event.RowID
	for _, blocked := range b.request.Blocked {
		if !b.busy[blocked.Head] {
			heads = append(heads, blocked.Head)
		}
	}
	due := func(r *row) bool { return r != nil && r.State != event.StateNew && r.sendable() }
	states, err := b.lookup(ctx, heads)
	if err != nil {
		return err
	}
	heads = slices.DeleteFunc(heads, func(id event.RowID) bool { return !due(states[id]) })
	for len(heads) > 0 {
		rows, err := b.load(ctx, heads[:min(len(heads), b.loadSize())])
		if err != nil {
			return err
		}
		for _, r := range rows {
			if due(r) && b.lanes.owns(r.Row, r.Key) {
				if !b.add(r) {
					return nil
				}
				b.busy[r.Row] = true
			}
		}
		heads = heads[len(rows):]
	}
	return nil
}

// walk continues the pass until it ends or the batch is full.
func (b *batch) walk(ctx context.Context) error {
	p := &b.pass
	var ids []event.RowID
	var rows []*row // for the first ids
	for ; !p.finished() && !b.More; p.next++ {
		e := &p.entries[p.next]
		if b.needsLoad(e) && (len(rows) == 0 || ids[0] != e.row) {
			if b.More = len(b.Events) >= b.request.Limit; b.More {
				return nil
			}
			var err error
			ids = b.upcoming()
			if rows, err = b.load(ctx, ids); err != nil {
				return err
			}
		}
		r, loaded := p.waiting[e.row], len(rows) > 0 && ids[0] == e.row
		if loaded {
			r, ids, rows = rows[0], ids[1:], rows[1:]
		}
		switch {
		case e.visit != unvisited:
		case b.busy[e.row]:
			e.visit = inFlight
		case r == nil && !loaded:
			e.visit = skipped
		default:
			if e.visit = b.visit(e, r); e.visit == unvisited {
				return nil
			}
		}
		p.anyInFlight = p.anyInFlight || e.visit == inFlight
	}
	return nil
}

func (b *batch) needsLoad(e *entry) bool {
	return e.visit == unvisited && !b.busy[e.row] && !b.pass.held[e.key] && b.pass.waiting[e.row] == nil
}

// upcoming returns the next rows to load.
func (b *batch) upcoming() (ids []event.RowID) {
	for i, n := b.pass.next, b.loadSize(); i < len(b.pass.entries) && len(ids) < n; i++ {
		if e := &b.pass.entries[i]; b.needsLoad(e) {
			ids = append(ids, e.row)
		}
	}
	return ids
}

// visit decides on a row, and returns unvisited if it does not fit the batch.
func (b *batch) visit(e *entry, r *row) visit {
	if r == nil || r.State == event.StateSent || r.State == event.StateUnknown || event.HashEvent(r.tag) != e.tag {
		return gone
	}
	p := &b.pass
	e.key = hashKey(r.Key)
	switch {
	case !r.sendable():
		r.Payload, r.Headers, p.waiting[r.Row] = nil, nil, r
		if r.Key != nil && !p.held[e.key] {
			b.waitFor(e.key, r)
		}
		return skipped
	case p.held[e.key] || b.blocked[e.key] || p.cameDue(e.key, r.readAt):
		p.held[e.key] = true
		return skipped
	case !b.lanes.owns(r.Row, r.Key):
		return foreign
	case !b.add(r):
		if r.Size() > b.request.MaxBytes/2 {
			p.large = e
		}
		return unvisited
	}
	return inFlight
}

// waitFor records what a row that cannot be sent means for the later rows of its key.
func (b *batch) waitFor(key uint64, r *row) {
	switch p, due := &b.pass, r.readAt.Add(r.dueIn); {
	case state.Blocks(r.State, b.skipsDead()):
		p.held[key] = true
		b.report(r)
	case r.ahead:
		if p.held[key] = true; !b.blocked[key] && b.lanes.owns(r.Row, r.Key) {
			b.lookahead.Add(&r.Event, r.dueIn)
		}
	case r.State == event.StateNew && !p.cameDue(key, due):
		p.firstDue[key] = due
	}
}

// report tells the relay of a row that blocks its key. With opaque row ids that would also block older rows that are
// in flight, so it waits for a pass that has met none. The key is held either way.
func (b *batch) report(r *row) {
	key := hashKey(r.Key)
	if !b.blocked[key] && b.lanes.owns(r.Row, r.Key) && (!b.OpaqueRows() || !b.pass.anyInFlight) {
		b.Doubts, b.blocked[key] = append(b.Doubts, event.Doubt{Row: r.Row, Key: *r.Key, State: r.State}), true
	}
}

// loadSize estimates how many more rows fit the batch.
func (b *batch) loadSize() int {
	if b.rowBytes == 0 {
		return minLoad
	}
	return int(min(int64(max(b.request.Limit-len(b.Events), minLoad)), max(b.request.MaxBytes-b.bytes, 0)/b.rowBytes+1))
}

// load reads the rows for a non-empty prefix of ids, with nil for those that are gone. It stops short if they are much
// larger than expected.
func (b *batch) load(ctx context.Context, ids []event.RowID) ([]*row, error) {
	for {
		found, total := make(map[event.RowID]*row, len(ids)), int64(0)
		tooLarge := func() bool { return total/2 > b.request.MaxBytes && len(ids) > 1 }
		err := b.eachRow(ctx, ids, allFields, func(r *row) {
			if total += r.Size(); !tooLarge() {
				found[r.Row] = r
			}
		})
		if err != nil {
			return nil, err
		}
		if b.rowBytes = total / int64(len(ids)); tooLarge() {
			ids = ids[:min(len(ids)/2, b.loadSize())]
			continue
		}
		rows := make([]*row, len(ids))
		for i, id := range ids {
			rows[i] = found[id]
		}
		if len(found) < len(ids) {
			err = b.db.Ready(ctx, true) // row security may be hiding the rest
		}
		return rows, err
	}
}
