package kafka

import (
	"time"

	"github.com/postrider/postrider/internal/backlog"
)

// Run is a sequence of deliveries of one key. The runs of one partition are adjacent in a batch.
type Run struct {
	backlog.Run
	From   *Partition
	Doubts int64 // See Partition.Trusts.
}

// mayStart reports whether the partition may hand out work. p.mu is held.
func (p *Partition) mayStart() bool {
	return p.prepared && !p.held() && !p.closing && p.m.PausedAt() == nil
}

// startWorkers starts goroutines for the keys that are ready, and a timer for the others. p.mu is held.
func (p *Partition) startWorkers() {
	if !p.mayStart() {
		return
	}
	if next := p.backlog.Advance(time.Now()); !next.IsZero() {
		p.timer.Reset(time.Until(next))
	}
	for n := p.backlog.Ready(); n > 0 && p.workers < p.m.Concurrency; n-- {
		p.workers++
		p.m.running.Go(p.work)
	}
}

// work applies batches until nothing is ready. It takes a batch only once it may run, so that batches grow under load.
func (p *Partition) work() {
	for more := true; more; {
		release := p.m.Applier.Acquire(p.closed)
		if release == nil {
			return
		}
		batch := p.takeOwn()
		if more = len(batch) > 0; more {
			batch = p.m.fill(batch)
			p.m.Applier.Apply(batch)
		}
		for len(batch) > 0 {
			batch = batch[0].From.takeBack(batch)
		}
		release()
	}
}

// takeOwn returns a worker's next batch. If there is none, it counts the worker out under the same lock.
func (p *Partition) takeOwn() []Run {
	p.mu.Lock()
	defer p.mu.Unlock()
	items, keys := p.m.Batch, p.m.Batch
	if items == 1 { // A pipeline's transactions run in sequence, so it leaves keys for the other workers.
		items, keys = p.m.PipelineDepth, max(1, p.backlog.Ready()/p.m.Concurrency)
	}
	batch := p.take(nil, items, keys)
	if len(batch) == 0 {
		p.workers--
	}
	return batch
}

// fill adds deliveries of other partitions while a batch has room. A fetch often brings one or two records of each, and a
// transaction costs several times as much as an event in it.
func (m *Member) fill(batch []Run) []Run {
	if m.Batch == 1 || batch[0].Deliveries[0].Solo {
		return batch
	}
	room, counted := m.Batch, 0
	for _, p := range m.Owned() {
		for ; counted < len(batch); counted++ {
			room -= len(batch[counted].Deliveries)
		}
		if room > 0 && p != batch[0].From {
			p.locked(func() { batch = p.take(batch, room, room) })
		}
	}
	return batch
}

// take appends ready deliveries to a batch. p.mu is held.
func (p *Partition) take(batch []Run, items, keys int) []Run {
	if !p.mayStart() || p.busy >= p.m.Concurrency {
		return batch
	}
	runs := p.backlog.Take(items, keys, len(batch) > 0)
	for _, r := range runs {
		batch = append(batch, Run{r, p, p.doubts.Load()})
	}
	p.busy += min(len(runs), 1)
	return batch
}

// takeBack puts this partition's runs from the front of a batch back into its backlog, and returns the rest.
func (p *Partition) takeBack(batch []Run) []Run {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; len(batch) > 0 && batch[0].From == p; batch = batch[1:] {
		if batch[0].Deliveries[0].Done {
			p.m.advanced.Store(true)
		}
		p.backlog.Return(batch[0].Run)
	}
	p.starved = time.Time{}
	if p.busy--; p.closing && p.busy == 0 {
		close(p.idle)
	}
	p.limitBuffer()
	p.startWorkers()
	return batch
}
