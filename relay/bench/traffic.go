package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
)

// probe writes events at a steady rate and notes when each was committed and when a reader of committed records had
// it.
type probe struct {
	mu     sync.Mutex
	events map[string]*passage // by event id
}

type passage struct {
	key             string
	committed, read time.Time // read: the first time
	times           int       // that it was read
}

func newProbe() *probe { return &probe{events: map[string]*passage{}} }

// of is called with mu held.
func (p *probe) of(id string) *passage {
	e := p.events[id]
	if e == nil {
		e = &passage{}
		p.events[id] = e
	}
	return e
}

// write commits n transactions over eight connections. They arrive at random, at the rate on average, because even gaps
// can fall in step with a poller.
func (p *probe) write(ctx context.Context, b *bed, s settings, topic string, n int) error {
	w := outbox.New(b.dialect, outbox.Options{})
	due := make(chan int)
	g, ctx := errgroup.WithContext(ctx)
	for range 8 {
		g.Go(func() error {
			for i := range due {
				e := outbox.Event{ID: outbox.NewID(), AggregateType: "Order", AggregateID: orderKey(i, s.keys),
					Type: "OrderCreated", Topic: topic, Payload: orderPayload(i, s.size)}
				if err := b.commit(ctx, w, e); err != nil {
					return err
				}
				now := time.Now()
				p.mu.Lock()
				passage := p.of(e.ID)
				passage.key, passage.committed = e.AggregateID, now
				p.mu.Unlock()
			}
			return nil
		})
	}
	g.Go(func() error {
		defer close(due)
		next, random := time.Now(), rand.New(rand.NewPCG(1, uint64(s.rate))) //nolint:gosec // Every contender gets the same arrivals.
		for i := range n {
			next = next.Add(time.Duration(random.ExpFloat64() / float64(s.rate) * float64(time.Second)))
			select {
			case <-time.After(time.Until(next)):
			case <-ctx.Done():
				return ctx.Err()
			}
			select {
			case due <- i:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	})
	return g.Wait()
}

// commit writes events in a transaction of their own.
func (b *bed) commit(ctx context.Context, w *outbox.Writer, events ...outbox.Event) error {
	tx, err := b.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := w.Write(ctx, tx, events...); err != nil {
		return err
	}
	return tx.Commit()
}

// consume reads committed records until ctx ends.
func (p *probe) consume(ctx context.Context, addr, topic string) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()), kgo.FetchMaxWait(time.Second))
	if err != nil {
		return err
	}
	defer cl.Close()
	for {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		now := time.Now()
		p.mu.Lock()
		fetches.EachRecord(func(r *kgo.Record) { p.note(r, now) })
		p.mu.Unlock()
	}
}

func (p *probe) note(r *kgo.Record, now time.Time) {
	for _, h := range r.Headers {
		if h.Key != "event_id" && h.Key != "id" { // ours, or Debezium's
			continue
		}
		e := p.of(string(h.Value))
		if e.times++; e.times == 1 {
			e.read = now
		}
		return
	}
}

// await returns when n events have been read, or fails when that takes longer.
func (p *probe) await(ctx context.Context, n int, patience time.Duration) error {
	for deadline := time.Now().Add(patience); ; time.Sleep(50 * time.Millisecond) {
		got := p.count(func(e *passage) bool { return e.times > 0 })
		if got >= n {
			return nil
		}
		if ctx.Err() != nil || time.Now().After(deadline) {
			return fmt.Errorf("only %d of %d events arrived", got, n)
		}
	}
}

func (p *probe) count(which func(*passage) bool) (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, e := range p.events {
		if which(e) {
			n++
		}
	}
	return n
}
