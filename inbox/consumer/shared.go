package consumer

import "context"

// fill lets events of other partitions into a worker's transaction while it has room. What comes in a fetch is mostly an
// event or two of each partition, and a transaction costs several times as much as an event in it.
func (c *Consumer) fill(batch []held) []held {
	own, room := batch[0].p, c.o.Batch
	for _, h := range batch {
		room -= len(h.items)
	}
	if room <= 0 || own.source.kind != origin || batch[0].items[0].solo() {
		return batch
	}
	for _, p := range c.owned() {
		if p == own || p.source.kind != origin {
			continue
		}
		for _, h := range p.lend(room) {
			batch = append(batch, h)
			room -= len(h.items)
		}
		if room <= 0 {
			break
		}
	}
	return batch
}

// lend hands events to another partition's worker. It counts as one of this partition's until it gives them back.
func (p *partition) lend(room int) []held {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.canGive() || p.ready[0].items[0].solo() {
		return nil
	}
	p.workers++
	return p.pick(room, room)
}

// giveBack returns a batch to the partitions that it came from, which follow one another in it.
func (c *Consumer) giveBack(batch []held) {
	own := batch[0].p
	for len(batch) > 0 {
		p, n := batch[0].p, 1
		for n < len(batch) && batch[n].p == p {
			n++
		}
		p.finish(batch[:n], p != own)
		batch = batch[n:]
	}
}

// lifeOf returns a context that ends with the first of a batch's partitions that has to go.
func lifeOf(batch []held) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(batch[0].p.ctx)
	stops := []func() bool{}
	for i := range batch {
		if i > 0 && batch[i].p != batch[i-1].p {
			stops = append(stops, context.AfterFunc(batch[i].p.ctx, cancel))
		}
	}
	return ctx, func() {
		for _, stop := range stops {
			stop()
		}
		cancel()
	}
}
