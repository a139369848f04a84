package consumer

import (
	"context"
	"log/slog"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// topicPartition names a partition.
type topicPartition struct {
	topic     string
	partition int32
}

// partition is one assignment of a partition to this consumer: from OnPartitionsAssigned until it is
// revoked or lost. Records come in order, wait in one lane for each key, and are worked on by up to
// Options.Concurrency goroutines that live while there is something to do.
type partition struct {
	c      *Consumer
	at     topicPartition
	source source
	log    *slog.Logger

	ctx    context.Context // of handlers and transactions
	cancel context.CancelFunc

	heldKeys atomic.Int64
	waiting  atomic.Int64 // events that wait for the database

	mu        sync.Mutex
	topicID   [16]byte // at the assignment, or zero if it is unknown
	order     tracker
	lanes     map[string]*lane
	ready     []*lane
	workers   int // those that wait for a slot included
	busy      int // batches in the hands of workers, others' included
	bytes     int
	end       int64 // of the partition, as the last fetch told
	finished  int64 // records, since the assignment
	epoch     int32
	committed int64
	loaded    bool // the parked keys are known
	parked    parkedKeys
	paused    bool // its share of the buffer is full
	resting   bool // it could not be read
	unread    int  // how often that was in a row
	closing   bool
	shut      chan struct{} // closed when closing
	idle      chan struct{} // closed once closing and no worker is left
}

func newPartition(c *Consumer, at topicPartition) *partition {
	ctx, cancel := context.WithCancel(c.handlers)
	return &partition{
		c: c, at: at, source: c.sourceOf(at.topic), ctx: ctx, cancel: cancel,
		log:   c.o.Logger.With("group", c.o.Group, "topic", at.topic, "partition", at.partition),
		order: tracker{next: -1}, lanes: map[string]*lane{}, committed: -1, epoch: -1,
		shut: make(chan struct{}), idle: make(chan struct{}),
	}
}

// push takes fetched records. They are dropped when the partition is about to go: whoever has it next
// reads them.
func (p *partition) push(records []*kgo.Record, end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.end = end
	if p.closing {
		return
	}
	now := time.Now()
	p.unread = 0
	for _, r := range records {
		it := newItem(r)
		it.due = p.source.due(now, r.Timestamp)
		if follows(r) { // its way may be clear already: the delay is for what has failed itself
			it.behind, it.due = it.due, time.Time{}
		}
		p.epoch = r.LeaderEpoch
		p.order.add(it)
		p.bytes += it.cost
		if r.Attrs.IsControl() { // a transaction's end: nothing to do, but the offset passes it
			p.clear(it)
			continue
		}
		p.queue(it)
	}
	p.bytes -= p.order.settle()
	if !p.paused && p.bytes > p.c.share() {
		p.paused = true
		p.c.pause(p.at)
	}
}

// offer lets workers see to what was pushed.
func (p *partition) offer() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.staff()
}

// queue appends an item to its key's lane.
func (p *partition) queue(it *item) {
	key := string(it.record.Key)
	if it.record.Key == nil && p.c.o.KeylessUnordered {
		key = "\x00" + strconv.FormatInt(it.offset, 10) // a lane of its own; sharing it with an odd key costs nothing
	}
	l := p.lanes[key]
	if l == nil {
		l = &lane{key: key}
		p.lanes[key] = l
	}
	l.items = append(l.items, it)
	if !l.busy && l.timer == nil {
		p.schedule(l)
	}
}

// schedule makes a lane that nobody has ready, now or when its first item is due. An empty one goes.
func (p *partition) schedule(l *lane) {
	if len(l.items) == 0 {
		delete(p.lanes, l.key)
		return
	}
	if wait := time.Until(l.items[0].due); !l.items[0].due.IsZero() && wait > 0 {
		l.timer = time.AfterFunc(wait, func() { p.wake(l) })
		return
	}
	l.busy = true
	p.ready = append(p.ready, l)
}

func (p *partition) wake(l *lane) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l.timer = nil
	if p.closing {
		return
	}
	p.schedule(l)
	p.staff()
}

// staff starts workers for the lanes that are ready.
func (p *partition) staff() {
	if !p.loaded || p.closing {
		return
	}
	for n := len(p.ready); n > 0 && p.workers < p.c.o.Concurrency; n-- {
		p.workers++
		p.c.running.Go(p.work)
	}
}

// work handles batches until nothing is ready.
func (p *partition) work() {
	for {
		free := p.c.slot(p.shut)
		batch := p.take(free)
		if batch == nil {
			if free {
				p.c.freeSlot()
			}
			return
		}
		batch = p.c.fill(batch)
		p.c.handle(batch)
		p.c.giveBack(batch)
		p.c.freeSlot()
	}
}

// held is a lane in a worker's hands, with the items at its front that the worker has.
type held struct {
	p       *partition
	lane    *lane
	items   []*item
	stopped bool // one of the items is to come again
}

// take hands out the next batch. When there is none, or go on is false, the worker is counted out.
func (p *partition) take(goOn bool) []held {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !goOn || !p.canGive() {
		p.workers--
		p.dismiss()
		return nil
	}
	if p.source.kind != origin || p.ready[0].items[0].solo() {
		return p.pick(1, 1)
	}
	if p.c.o.Batch > 1 || p.c.o.Pipeline == nil {
		return p.pick(p.c.o.Batch, p.c.o.Batch)
	}
	// Each event has a transaction of its own, and they go to the database one after the other: what others could do side
	// by side is left to them.
	return p.pick(p.c.o.PipelineDepth, max(1, len(p.ready)/p.c.o.Concurrency))
}

func (p *partition) canGive() bool {
	return p.loaded && !p.closing && len(p.ready) > 0 && p.busy < p.c.o.Concurrency
}

// pick takes the next lanes that are ready, with as many items as there is room for.
func (p *partition) pick(room, lanes int) (batch []held) {
	p.busy++
	for room > 0 && len(p.ready) > 0 && len(batch) < lanes && (len(batch) == 0 || !p.ready[0].items[0].solo()) {
		l := p.ready[0]
		p.ready[0] = nil
		p.ready = p.ready[1:]
		n := 0
		for n < len(l.items) && n < room && (l.items[n].due.IsZero() || n == 0 || time.Until(l.items[n].due) <= 0) {
			n++
		}
		batch = append(batch, held{p: p, lane: l, items: l.items[:n:n]})
		room -= n
	}
	return batch
}

// finish takes a batch back, lent when another partition's worker had it. Items that are over are done from here on.
func (p *partition) finish(batch []held, lent bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.busy--
	if lent {
		p.workers--
		defer p.dismiss()
	}
	for _, h := range batch {
		l, left := h.lane, h.lane.items
		for len(left) > 0 && left[0].over {
			p.clear(left[0])
			left = left[1:]
		}
		l.items, l.busy = left, false
		if len(left) == 0 {
			l.items = nil
		}
		if !p.closing {
			p.schedule(l)
		}
	}
	p.bytes -= p.order.settle() + p.order.compact()
	if p.paused && p.bytes <= p.c.share()/2 {
		p.paused = false
		p.fetch()
	}
	p.staff()
}

// clear frees what a finished item held.
func (p *partition) clear(it *item) {
	if it.held && p.heldKeys.Add(-1) == 0 {
		p.c.solve(problemHeld(p.at))
	}
	p.finished++
	p.order.finished++
	it.done, it.record, it.letter = true, nil, nil
	p.bytes -= it.cost - doneCost
	it.cost = doneCost
}

// dismiss tells that the last worker of a closing partition has gone.
func (p *partition) dismiss() {
	if p.closing && p.workers == 0 {
		select {
		case <-p.idle:
		default:
			close(p.idle)
		}
	}
}

// close hands out nothing any more. The returned channel is closed once no handler runs.
func (p *partition) close() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closing {
		return p.idle
	}
	p.closing = true
	close(p.shut)
	for _, l := range p.lanes {
		if l.timer != nil {
			l.timer.Stop()
		}
	}
	p.ready = nil
	p.dismiss()
	return p.idle
}

// goes reports whether nothing new may begin.
func (p *partition) goes() bool {
	select {
	case <-p.shut:
		return true
	default:
		return p.ctx.Err() != nil
	}
}

// progress returns the offset that may be committed, when it is another than the committed one.
func (p *partition) progress() (kgo.EpochOffset, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	offset, seen := p.order.offset()
	return kgo.EpochOffset{Epoch: p.epoch, Offset: offset}, seen && offset != p.committed
}

// noteCommitted tells that the group has the offset.
func (p *partition) noteCommitted(offset int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.committed = offset
}

// lag returns how many records are not done, as far as is known.
func (p *partition) lag() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	offset, seen := p.order.offset()
	if !seen {
		return 0
	}
	return max(0, p.end-offset)
}
