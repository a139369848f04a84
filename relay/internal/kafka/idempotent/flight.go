package idempotent

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// flight is the part of a write that goes to one partition. It is sent in rounds of exactly one batch, each after the
// response to the one before. That keeps a key in order when a record is rejected: the library fails a partition's buffered
// records together with a rejected batch, but one that it received a moment later would be sent, and overtake them.
//
// A rejected round is bisected until the bad record is alone. Only that one fails, and later ones with its key are held back.
//
// One goroutine works on a flight at a time: first the write's, then the callback for a round's last response, and then the
// goroutine which that starts.
type flight struct {
	*write
	to     topics.Partition
	plan   *topics.Plan
	count  int   // of its records at the start
	size   int64 // of those, in bytes
	client *conn.Client

	pending   []*message // unreported, in order, starting with the current round
	inRound   int
	suspects  int  // how many at the front of pending were rejected together
	batchFull bool // The round's batch takes no more. The library's lock on the topic guards it.

	outstanding atomic.Int32 // messages of the round without a callback
	sentAt      atomic.Int64 // of the round, in Unix nanoseconds
	ended       atomic.Bool
}

// message is a record of a flight.
type message struct {
	topics.Message
	flight *flight

	firstInRound     bool
	unsent           bool // Place has turned it away.
	unknownPartition bool // It did so because the library does not know the partition yet.
}

var _ conn.Placer = (*message)(nil)

// Place keeps a round in one batch. It turns away a message that would open a second, and every later one of the round.
func (m *message) Place(partitions int, newBatch bool) int {
	m.unknownPartition = int(m.Record.Partition) >= partitions
	if m.unknownPartition || m.flight.batchFull || newBatch && !m.firstInRound {
		m.flight.batchFull, m.unsent = true, true
		return -1
	}
	return int(m.Record.Partition)
}

// producerFor returns the client for a round that starts with m. Only one round is in flight, so a change keeps the order.
func (f *flight) producerFor(m *message) *kgo.Client {
	return f.conn.ProducerFor(f.client, f.to.Topic, m.Size)
}

// sendRound buffers the next round, which leaves with the next flush. It reports false if the sink is closed.
func (f *flight) sendRound() bool {
	n := f.roundSize()
	if !f.conn.Hold(n) {
		return false
	}
	f.inRound, f.batchFull = n, false
	f.outstanding.Store(int32(n))
	f.sentAt.Store(time.Now().UnixNano())
	round, client := f.pending[:n], f.producerFor(f.pending[0])
	for i, m := range round {
		m.firstInRound, m.unsent, m.unknownPartition, m.Result = i == 0, false, false, nil
		client.TryProduce(context.Background(), &m.Record, onResponse)
	}
	return true
}

// roundSize is at least one message, at most a batch, and at most half of the suspects.
func (f *flight) roundSize() (n int) {
	most := len(f.pending)
	if f.suspects > 0 {
		most = max(1, f.suspects/2)
	}
	limit := min(f.plan.Limit.Bytes, settings.MaxBatch, f.conn.BatchRoom(f.client, f.to.Topic))
	for size := recordsize.BatchOverhead; n < most; n++ {
		if size += f.pending[n].Size + recordsize.InBatch; n > 0 && size > limit {
			break
		}
	}
	return n
}

// onResponse is the library's callback for one record.
func onResponse(r *kgo.Record, err error) {
	m := r.Context.(*message)
	f := m.flight
	defer f.conn.Done()
	if m.SetResult(err); err == nil {
		f.callback(m.Index, event.Result{Receipt: m.Receipt()})
		r.Key, r.Value, r.Headers = nil, nil, nil // Other records of the write may wait for much longer.
	}
	if f.outstanding.Add(-1) > 0 || f.conn.Closed() {
		return
	}
	if f.inRound == len(f.pending) && !slices.ContainsFunc(f.pending, func(m *message) bool { return m.Result != nil }) {
		f.finish()
		return
	}
	f.conn.Go(func() { // This can make requests, and a callback must not block.
		if f.endRound(); len(f.pending) == 0 {
			f.finish()
		} else if f.sendRound() {
			conn.Flush(f.client.Producer)
		}
	})
}

var errUnknownPartition = errors.New("the partition is new, and its leader is still being looked up")

// endRound removes the acknowledged messages from pending, and acts on the round's errors.
func (f *flight) endRound() {
	unacknowledged := make([]*message, 0, len(f.pending))
	var firstRejected *message
	rejected := 0
	for _, m := range f.pending[:f.inRound] {
		if m.Result == nil {
			continue
		}
		if unacknowledged = append(unacknowledged, m); !m.unsent {
			if rejected++; firstRejected == nil {
				firstRejected = m
			}
		}
	}
	f.suspects = max(0, f.suspects-(f.inRound-len(unacknowledged)))
	f.pending = append(unacknowledged, f.pending[f.inRound:]...)
	switch {
	case rejected == 0 && len(unacknowledged) > 0 && unacknowledged[0].unknownPartition:
		f.producerFor(unacknowledged[0]).ForceMetadataRefresh()
		f.failPending(errUnknownPartition)
	case rejected == 0: // Any others were turned away because their batch had already left.
	case !conn.RejectsBatch(firstRejected.Result), f.replaceRejectedProducer(f.producerFor(firstRejected)):
		f.failPending(firstRejected.Result)
	case rejected > 1:
		f.suspects = rejected
	default:
		f.suspects = 0
		f.failRecord(firstRejected)
	}
}

// failRecord reports a message that was rejected alone, and holds back the later ones with its key.
func (f *flight) failRecord(bad *message) {
	f.report(bad.Index, event.Result{Failure: f.cache.Rejection(f.plan.Info, &bad.Message)})
	f.pending = slices.DeleteFunc(f.pending, func(m *message) bool {
		held := m != bad && bad.Record.Key != nil && m.Record.Key != nil && bytes.Equal(bad.Record.Key, m.Record.Key)
		if held {
			f.report(m.Index, event.Result{Failure: conn.Held(f.to.Topic)})
		}
		return held || m == bad
	})
}

// failPending handles an error that is not the fault of one record.
func (f *flight) failPending(err error) {
	failure := f.conn.RequestFailure(f.to.Topic, err)
	if deleted := f.cache.Invalidate(f.to.Topic, err); !deleted {
		if f.client.Producer.ForceMetadataRefresh(); failure.Class == event.ClassRelay {
			f.replaceRejectedProducer(f.client.Producer)
		}
	}
	for _, m := range f.pending {
		f.report(m.Index, event.Result{Failure: failure})
	}
	f.pending = nil
}

// replaceRejectedProducer reports whether brokers have refused the client a producer id. The library then fails every record
// with that error, without sending it.
func (f *flight) replaceRejectedProducer(client *kgo.Client) (rejected bool) {
	ctx, cancel := f.conn.Step(context.Background(), f.conn.Options.ResponseTimeout)
	defer cancel()
	_, _, err := client.ProducerID(ctx)
	if rejected = err != nil && ctx.Err() == nil; rejected {
		f.conn.Replace(f.client, "the producer id was rejected: "+err.Error())
	}
	return rejected
}

// finish frees the partition for the next write.
func (f *flight) finish() {
	f.conn.Release(f.client)
	f.mu.Lock()
	delete(f.inFlight, f.to)
	f.bytes -= f.size
	f.signalIfDrained()
	f.mu.Unlock()
	f.ended.Store(true)
	if f.unfinished.Add(-1) == 0 {
		close(f.done)
	}
}
