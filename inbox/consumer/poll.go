package consumer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// maxPoll bounds the records that one poll hands over.
const maxPoll = 10_000

// round is one poll with the handing over of what it found.
type round struct {
	stop context.CancelFunc
	done chan struct{}
}

// poll moves fetched records to their partitions. It never waits for a handler, so the group's
// partitions do not wait for each other.
func (c *Consumer) poll(ctx context.Context) {
	client := c.client.Load()
	for ctx.Err() == nil {
		waiting, stop := context.WithCancel(ctx)
		r := &round{stop: stop, done: make(chan struct{})}
		c.round.Store(r)
		fetches := client.PollRecords(waiting, maxPoll)
		c.distribute(fetches, waiting.Err())
		close(r.done)
		stop()
		if fetches.IsClientClosed() {
			return
		}
	}
}

// settlePoll returns when no poll is under way that began before the call, so that what one had taken already is not handed
// over to a later assignment of the same partition. A partition that is revoked gives no records any more when its callback
// runs. One that is lost does until the callback has returned, so polls are settled again before the next assignment.
func (c *Consumer) settlePoll() {
	if r := c.round.Load(); r != nil {
		r.stop()
		<-r.done
	}
}

// distribute hands out what a poll found. ended is why the poll did not wait longer, nil when it could have: the client
// reports it like an error of reading.
func (c *Consumer) distribute(fetches kgo.Fetches, ended error) {
	fetches.EachError(c.checkTruncation) // first: this poll may already hold records from after the truncation
	var fresh []*partition
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		at := topicPartition{f.Topic, f.Partition}
		p := c.partition(at)
		if p != nil && (f.Err == nil || len(f.Records) > 0) {
			p.push(f.Records, f.HighWatermark) // also what stood before a batch that came broken: it does not come again
			fresh = append(fresh, p)
		}
		switch {
		case f.Err == nil:
			c.solve(problemFetch(at))
		case errors.As(f.Err, new(*kgo.ErrDataLoss)): // handled above
		case errors.Is(f.Err, kgo.ErrClientClosed), ended != nil && errors.Is(f.Err, ended):
		default:
			c.refused(at, p, f.Err)
		}
	})
	for _, p := range fresh { // after all of them have their records, which may share transactions
		p.offer()
	}
}

// refused deals with an error of reading: of a partition, of a topic (whose partition is -1), or of whatever a broker has.
func (c *Consumer) refused(at topicPartition, p *partition, err error) {
	var session *kgo.ErrGroupSession
	switch {
	case errors.As(err, &session):
		if !c.has(problemGroup) { // OnGroupManageError is not told of heartbeats that fail for long (KIP-848)
			c.o.Logger.Warn("consumer group unavailable", "group", c.o.Group, "error", err)
		}
		return
	case p == nil && at.partition >= 0: // it has gone
		return
	case p != nil && !p.rest():
		return
	case p != nil && errors.Is(err, kerr.OffsetOutOfRange):
		c.running.Go(p.overtaken)
		return
	case p != nil:
		p.goOn()
	}
	if c.problem(problemFetch(at), fmt.Errorf("read %s: %w", at, err)) {
		c.o.Logger.Error("fetch failed", "group", c.o.Group, "topic", at.topic, "partition", at.partition, "error", err)
	}
}

// rest keeps the client from fetching a partition that cannot be read, which it would do without a pause. It returns false
// when the partition rests already.
func (p *partition) rest() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.resting || p.closing {
		return false
	}
	p.resting = true
	p.unread++
	p.c.pause(p.at)
	return true
}

// goOn ends the rest after a pause.
func (p *partition) goOn() {
	p.mu.Lock()
	defer p.mu.Unlock()
	time.AfterFunc(p.c.o.Retry.pause(p.unread), func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.resting = false
		p.fetch()
	})
}

// fetch lets the client fetch the partition unless something is against it.
func (p *partition) fetch() {
	if !p.paused && !p.resting && !p.closing {
		p.c.resume(p.at)
	}
}

// partition returns the assignment of a partition, nil when it is not this consumer's.
func (c *Consumer) partition(at topicPartition) *partition {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.parts[at]
}

// share is what one partition may keep in memory.
func (c *Consumer) share() int { return int(c.perPartition.Load()) }
