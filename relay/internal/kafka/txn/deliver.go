package txn

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/recordsize"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// message is a record of a transaction.
type message struct {
	topics.Message
	transaction *transaction
}

// queue holds a transaction's messages for one partition. They are sent in rounds of one batch for each partition.
type queue struct {
	to         topics.Partition
	topic      *topics.Info
	batchLimit int // in bytes
	messages   []*message
	sent       int // how many were handed to the client
	inRound    int // how many of those in the latest round
}

func (q *queue) leader() int32     { return q.topic.Leader(q.to.Number) }
func (q *queue) round() []*message { return q.messages[q.sent-q.inRound : q.sent] }

// nextBatch returns how many messages fit the next batch and room bytes, and their size. The first batch of a round takes a
// message even if it exceeds room.
func (q *queue) nextBatch(room int, first bool) (n, size int) {
	size = recordsize.BatchOverhead
	for _, m := range q.messages[q.sent:] {
		grown := size + m.Size + recordsize.InBatch
		if n > 0 && grown > q.batchLimit || (n > 0 || !first) && grown > room {
			break
		}
		n, size = n+1, grown
	}
	return n, size
}

// deliver sends rounds until all messages are acknowledged, or a round has an error. If a round times out, it closes the
// client, which fails the outstanding messages with kgo.ErrClientClosed.
func (x *transaction) deliver(ctx context.Context, queues []*queue) (timedOut bool, err error) {
	for _, q := range queues {
		if slices.Contains(x.denied, q.to.Topic) { // The first message fails as it would at the leader.
			err = kerr.TopicAuthorizationFailed
			q.messages[0].Result, q.sent, q.inRound = err, 1, 1
		}
	}
	for err == nil {
		n := x.sendRound(queues)
		if n == 0 {
			break
		}
		if !x.awaitRound(ctx, n, queues) {
			x.slot.close()
			<-x.roundDone
			return true, kgo.ErrClientClosed
		}
		err = roundError(queues)
	}
	return false, err
}

var errNoResponse = errors.New("no response yet")

// sendRound hands each partition's next batch to the client, and counts the messages.
func (x *transaction) sendRound(queues []*queue) (n int) {
	room := math.MaxInt
	if x.slot.oversize { // The library would fill requests beyond the limit, so a round is at most one request.
		room = x.conn.Config.MaxRequestSize
	}
	if x.loweredLimit = x.conn.LoweredLimit(); x.loweredLimit > 0 {
		room = x.loweredLimit
	}
	for _, q := range queues {
		header := x.conn.Config.RequestHeader(q.to.Topic, x.id)
		var size int
		if q.inRound, size = q.nextBatch(room-header, n == 0); q.inRound > 0 {
			room -= header + size
		}
		n, q.sent = n+q.inRound, q.sent+q.inRound
	}
	if n == 0 {
		return 0
	}
	x.outstanding.Store(int64(n))
	for _, q := range queues {
		for _, m := range q.round() {
			m.transaction, m.Result, m.Record.Context = x, errNoResponse, m
			x.client.TryProduce(context.Background(), &m.Record, onResponse)
		}
	}
	conn.Flush(x.client)
	return n
}

// onResponse is the library's callback for one record.
func onResponse(r *kgo.Record, err error) {
	m := r.Context.(*message)
	m.SetResult(err)
	if m.transaction.outstanding.Add(-1) == 0 {
		m.transaction.roundDone <- struct{}{}
	}
}

// awaitRound reports whether all n messages have had a response before the timeout or the end of ctx.
func (x *transaction) awaitRound(ctx context.Context, n int, queues []*queue) bool {
	c, timeout, began := x.conn, x.timeout(), time.Now()
	var bytes int64
	for _, q := range queues {
		for _, m := range q.round() {
			bytes += int64(m.Size)
		}
	}
	throttled := c.ThrottledAfter(began)
	done := c.AwaitRound(ctx, x.roundDone, func() time.Duration {
		x.waited = c.RoundTimeout(began, timeout.next, bytes)
		if c.LoweredLimit() != x.loweredLimit { // The round is too large ever to be answered.
			return 0
		}
		return x.waited - time.Since(began)
	})
	took := time.Since(began)
	if !done {
		congested := c.Congested(began)
		if congested {
			c.Window.TimedOut(bytes, took)
		}
		timeout.expired(x.outstanding.Load() < int64(n), congested)
		return false
	}
	timeout.completed(took - throttled)
	x.slot.warm = true
	if x.records == nil { // Progress records are too small to measure the link by.
		c.Window.Transferred(bytes, took, c.Stretch(0))
	}
	return true
}

func (x *transaction) timeout() *ackTimeout {
	if x.slot.warm {
		return &x.ackTimeout
	}
	return &x.firstAckTimeout
}

// roundError prefers an error of the producer, which concerns all records, to one of a record.
func roundError(queues []*queue) (err error) {
	for _, q := range queues {
		for _, m := range q.round() {
			if m.Result != nil && (err == nil || conn.IsProducerError(m.Result)) {
				err = m.Result
			}
		}
	}
	return err
}

func (x *transaction) allResponded() {
	for _, q := range x.queues {
		x.unresponsive.remove(q.to)
	}
}
