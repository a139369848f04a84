// Package idempotent publishes at least once, without transactions.
package idempotent

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// Producer is an event.Writer that writes to a Kafka cluster with an idempotent producer and acks=all.
//
// A record is reported as acknowledged only when all in-sync replicas have it. While the cluster does
// not answer, records stay with the sink, unreported, for as long as it takes; no partition takes new
// records until its old ones are answered. Order and holding back go by topic and key.
type Producer struct {
	conn  *conn.Conn
	cache *topics.Cache

	turn    chan struct{} // holds a token during a Write
	closing chan struct{} // closed when Close begins

	mu       sync.Mutex
	inFlight map[topics.Partition]*flight
	bytes    int64         // of the records in flight
	drained  chan struct{} // created by Close, and closed once nothing is in flight
}

// New returns a Producer that owns c.
func New(c *conn.Conn, cache *topics.Cache) *Producer {
	return &Producer{conn: c, cache: cache, turn: make(chan struct{}, 1), closing: make(chan struct{}), inFlight: map[topics.Partition]*flight{}}
}

// Write implements event.Writer. Writes take turns: a second one waits for the first to return. On a
// closed sink it returns without reporting anything.
func (p *Producer) Write(ctx context.Context, recs []event.Record, report func(i int, r event.Result)) {
	select {
	case <-p.closing:
		return
	default:
	}
	select {
	case p.turn <- struct{}{}:
		defer func() { <-p.turn }()
		p.conn.AwaitThrottle(ctx, p.closing)
	case <-p.closing:
		return
	case <-ctx.Done():
	}
	w := &write{Producer: p, callback: report, done: make(chan struct{})}
	if ctx.Err() != nil {
		w.failAll(recs, conn.Cancelled())
		return
	}
	w.plan(ctx, recs)
	w.launch()
	w.wait(ctx)
}

// Close implements event.Writer. It must not be called from a report. The error counts the records that were dropped. Their
// outcome is unknown, because what the operating system had already accepted may still reach a broker.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	if p.drained != nil {
		p.mu.Unlock()
		return nil
	}
	p.drained = make(chan struct{})
	close(p.closing)
	p.mu.Unlock()
	p.conn.Stop()

	select {
	case p.turn <- struct{}{}: // It is never given back.
	case <-ctx.Done():
	}
	p.mu.Lock()
	p.signalIfDrained()
	p.mu.Unlock()
	select {
	case <-p.drained:
	case <-ctx.Done():
	}
	dropped := 0
	p.mu.Lock()
	for _, f := range p.inFlight {
		dropped += f.count
	}
	p.mu.Unlock()
	if p.conn.Close(); dropped > 0 {
		return fmt.Errorf("close the Kafka client: up to %d records are unacknowledged: %w", dropped, context.Cause(ctx))
	}
	return nil
}

// Health never blocks on the network.
func (p *Producer) Health() conn.Health {
	h := conn.Health{Trouble: p.conn.Trouble()}
	p.mu.Lock()
	defer p.mu.Unlock()
	h.Unanswered, h.Bytes = len(p.inFlight), p.bytes
	for to, f := range p.inFlight {
		if nanos := f.sentAt.Load(); nanos > 0 {
			sentAt := time.Unix(0, nanos)
			if time.Since(sentAt) > p.conn.RoundTimeout(sentAt, p.conn.Options.ResponseTimeout, 0) {
				h.Topics = conn.WithTopic(h.Topics, to.Topic)
			}
		}
	}
	return h
}

// signalIfDrained is called with mu held.
func (p *Producer) signalIfDrained() {
	if p.drained == nil || len(p.inFlight) > 0 {
		return
	}
	select {
	case <-p.drained:
	default:
		close(p.drained)
	}
}

func (p *Producer) busy(to topics.Partition) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.inFlight[to] != nil
}

func (p *Producer) bytesInFlight() int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.bytes
}
