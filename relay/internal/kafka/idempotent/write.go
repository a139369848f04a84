package idempotent

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// write is one call of Producer.Write. It lives on until its last flight has ended.
type write struct {
	*Producer
	callback func(int, event.Result)

	flights    []*flight
	unfinished atomic.Int32
	done       chan struct{} // closed when every flight has ended
}

// report does nothing after Close.
func (w *write) report(i int, r event.Result) {
	if w.conn.Hold(1) {
		defer w.conn.Done()
		w.callback(i, r)
	}
}

func (w *write) failAll(recs []event.Record, f *event.Failure) {
	for i := range recs {
		w.report(i, event.Result{Failure: f})
	}
}

// plan puts each record into the flight for its partition, or reports why it cannot be sent.
func (w *write) plan(ctx context.Context, recs []event.Record) {
	ctx, cancel := w.conn.Step(ctx, w.conn.Options.ResponseTimeout)
	defer cancel()
	if used, limit := w.bytesInFlight(), w.conn.Config.BufferMemory; used > limit {
		w.failAll(recs, &event.Failure{Class: event.ClassUnavailable, Code: conn.CodeBufferFull, Hint: w.conn.WaitHint(),
			Text: fmt.Sprintf("unacknowledged records use %d bytes; the limit is %d (buffer.memory)", used, limit)})
		return
	}
	planner := w.cache.Plan(ctx, recs, w.busy)
	byTopic := make([][]*flight, len(planner.Topics())) // and then by partition
	byRecord := make([]*flight, len(recs))
	for i := range recs {
		plan, partition, failure := planner.Place(ctx, &recs[i])
		if failure != nil {
			w.report(i, event.Result{Failure: failure})
			continue
		}
		if missing := int(plan.Info.Partitions) - len(byTopic[plan.Index]); missing > 0 {
			byTopic[plan.Index] = append(byTopic[plan.Index], make([]*flight, missing)...)
		}
		f := byTopic[plan.Index][partition]
		if f == nil {
			f = &flight{write: w, to: topics.Partition{Topic: recs[i].Topic, Number: partition}, plan: plan}
			byTopic[plan.Index][partition], w.flights = f, append(w.flights, f)
		}
		byRecord[i] = f
		f.count++
	}
	w.fill(recs, byRecord)
}

// fill builds the messages of all flights in a fixed number of allocations.
func (w *write) fill(recs []event.Record, byRecord []*flight) {
	total, headers := 0, 0
	for i, f := range byRecord {
		if f != nil {
			total, headers = total+1, headers+len(recs[i].Headers)
		}
	}
	messages, pointers := make([]message, total), make([]*message, total)
	for _, f := range w.flights {
		f.pending, pointers = pointers[:0:f.count], pointers[f.count:]
	}
	builder := topics.NewBuilder(headers)
	for i, f := range byRecord {
		if f == nil {
			continue
		}
		m := &messages[0]
		messages = messages[1:]
		builder.Fill(&m.Message, &recs[i], i, f.to.Number)
		m.flight, m.Record.Context = f, m
		f.pending, f.size = append(f.pending, m), f.size+int64(m.Size)
	}
}

// launch buffers the first round of every flight before it flushes, so that a broker gets all its partitions in one request.
func (w *write) launch() {
	if len(w.flights) == 0 || w.conn.Closed() {
		close(w.done)
		return
	}
	w.unfinished.Store(int32(len(w.flights)))
	client := w.conn.Acquire(len(w.flights))
	w.mu.Lock()
	for _, f := range w.flights {
		f.client, w.inFlight[f.to] = client, f
		w.bytes += f.size
	}
	w.mu.Unlock()
	for _, f := range w.flights {
		f.sendRound()
	}
	conn.Flush(client.Producer)
}

// wait returns when all flights have ended, when the latest round is overdue, after five times the response timeout, or
// when ctx ends. conn.Conn.RoundTimeout extends these limits for a slow cluster.
func (w *write) wait(ctx context.Context) {
	c, began := w.conn, time.Now()
	var bytes int64
	for _, f := range w.flights {
		bytes += f.size
	}
	done := c.AwaitRound(ctx, w.done, func() time.Duration {
		last := w.lastRound()
		return min(c.RoundTimeout(last, c.Options.ResponseTimeout, bytes)-time.Since(last),
			c.RoundTimeout(began, 5*c.Options.ResponseTimeout, bytes)-time.Since(began))
	})
	switch {
	case done:
		c.Window.Transferred(bytes, time.Since(began), c.Stretch(0))
	case c.Congested(began):
		c.Window.TimedOut(bytes, time.Since(began))
	}
}

// lastRound returns when the newest outstanding round was sent.
func (w *write) lastRound() time.Time {
	var last int64
	for _, f := range w.flights {
		if !f.ended.Load() {
			last = max(last, f.sentAt.Load())
		}
	}
	if last == 0 { // All have just ended.
		return time.Now()
	}
	return time.Unix(0, last)
}
