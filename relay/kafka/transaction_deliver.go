package kafka

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// share is what goes to one partition.
type share struct {
	to    target
	topic *topicInfo
	limit int // bytes of a batch
	todo  []*sending
	sent  int // of todo, handed over
	round int // of them, in the last round
}

// leader is the broker that was the partition's leader when the topic was looked up, or -1.
func (s *share) leader() int32 {
	if int(s.to.partition) < len(s.topic.leaders) {
		return s.topic.leaders[s.to.partition]
	}
	return -1
}

// deliver hands shares over, a batch a partition at a time, until all are acknowledged. It returns at the first
// failure, which stands at its records; one of the producer, which concerns them all, goes before one of a
// record. With silent set, something was not answered in time: the client was closed, and those records failed with
// ErrClientClosed.
func (x *transaction) deliver(ctx context.Context, shares []*share) (silent bool, err error) {
	if err := x.failDenied(shares); err != nil {
		return false, err
	}
	for n := x.launch(shares); n > 0; n = x.launch(shares) {
		if !x.await(ctx, n, shares) {
			x.slot.close()
			<-x.landed
			return true, kgo.ErrClientClosed
		}
		if err := firstFailure(shares); err != nil {
			return false, err
		}
	}
	return false, nil
}

// failDenied fails the first record for each partition of a denied topic, as its leader would.
func (x *transaction) failDenied(shares []*share) (err error) {
	for _, s := range shares {
		if slices.Contains(x.denied, s.to.topic) {
			err = kerr.TopicAuthorizationFailed
			s.todo[0].err, s.sent, s.round = err, 1, 1
		}
	}
	return err
}

// launch hands each partition's next batch to the client, and counts their records.
func (x *transaction) launch(shares []*share) (n int) {
	room := math.MaxInt
	if x.slot.oversize { // the library would fill requests beyond the limit, so a round is at most one request
		room = x.b.s.cfg.MaxRequestSize
	}
	for _, s := range shares {
		header := x.b.s.cfg.requestHeader(s.to.topic, x.id)
		var size int
		s.round, size = s.next(room-header, n == 0)
		if s.round > 0 {
			room -= header + size
		}
		n += s.round
	}
	if n == 0 {
		return 0
	}
	x.left.Store(int64(n))
	for _, s := range shares {
		for _, y := range s.todo[s.sent : s.sent+s.round] {
			x.produce(y)
		}
		s.sent += s.round
	}
	kick(x.client)
	return n
}

func (x *transaction) produce(y *sending) {
	y.tx, y.err = x, errUnanswered
	x.client.TryProduce(context.Background(), &y.rec, answered)
}

// errUnanswered stands at a record that was handed over.
var errUnanswered = errors.New("no response yet")

// answered is the library's callback for one record.
func answered(r *kgo.Record, err error) {
	y := r.Context.(*sending)
	y.err = y.blame(err)
	if y.tx.left.Add(-1) == 0 {
		y.tx.landed <- struct{}{}
	}
}

// next says how many records fit the partition's next batch and room bytes, and their size. The first batch of a round
// takes a record even if it exceeds room.
func (s *share) next(room int, first bool) (n, size int) {
	size = batchOverhead
	for _, y := range s.todo[s.sent:] {
		if grown := size + y.size + inBatch; n > 0 && grown > s.limit || (n > 0 || !first) && grown > room {
			break
		}
		size += y.size + inBatch
		n++
	}
	return n, size
}

// await returns false when patience, or the sink, has ended before all n records of a round were answered.
func (x *transaction) await(ctx context.Context, n int, shares []*share) bool {
	s, p, began := x.b.s, x.patience(), time.Now()
	var bytes int64
	for _, sh := range shares {
		for _, y := range sh.todo[sh.sent-sh.round : sh.sent] {
			bytes += int64(y.size)
		}
	}
	throttled := s.throttle.after(began)
	answered := s.awaitRound(ctx, x.landed, func() time.Duration {
		x.waited = s.roundTimeout(began, p.now, bytes)
		return x.waited - time.Since(began)
	})
	took := time.Since(began)
	if !answered {
		congested := s.congested(began)
		if congested {
			s.window.timedOut(bytes, took)
		}
		p.ended(x.left.Load() < int64(n), congested)
		return false
	}
	p.answered(took - throttled)
	x.slot.met = true
	if x.notes == nil { // progress records are too small to measure the link by
		s.window.transferred(bytes, took, s.stretch(0))
	}
	return true
}

// patience is that with the next round. A client's first has to connect, too.
func (x *transaction) patience() *patience {
	if x.slot.met {
		return &x.b.t.patience
	}
	return &x.b.t.patienceFirst
}

func firstFailure(shares []*share) (err error) {
	for _, s := range shares {
		for _, y := range s.todo[s.sent-s.round : s.sent] {
			if y.err == nil {
				continue
			}
			if err == nil || ofTheProducer(y.err) {
				err = y.err
			}
		}
	}
	return err
}
