package kafka

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/base/health"
)

// maxPoll bounds the records that one poll hands over.
const maxPoll = 10_000

// fetch is one poll, including the distribution of its records.
type fetch struct {
	stop context.CancelFunc
	done chan struct{}
}

// poll moves fetched records to their partitions. It never waits for a handler, so the group's
// partitions do not wait for each other. The client is closed only after it has returned.
func (m *Member) poll(ctx context.Context) {
	client := m.client.Load()
	pause := time.Second // It doubles, because a seek interrupts the fetch that would confirm it.
	seekAgain := time.AfterFunc(time.Hour, m.wakeToSeek)
	defer seekAgain.Stop()
	for ctx.Err() == nil {
		waiting, stop := context.WithCancel(ctx)
		r := &fetch{stop: stop, done: make(chan struct{})}
		m.fetch.Store(r)
		switch {
		case !m.seeks.Swap(false):
		case m.applySeeks(client):
			seekAgain.Reset(pause)
			pause = min(2*pause, time.Minute)
		default:
			pause = time.Second
		}
		fetches := client.PollRecords(waiting, maxPoll)
		m.distribute(fetches, waiting.Err())
		close(r.done)
		stop()
	}
}

// interruptPoll ends the current poll, so that its records cannot reach a later assignment of the same partition. A lost
// partition yields records until its callback has returned, so this is repeated before each assignment.
func (m *Member) interruptPoll() {
	if r := m.fetch.Load(); r != nil {
		r.stop()
		<-r.done
	}
}

// distribute queues a poll's records. ended is the error of the poll's context, which the client reports as a fetch error.
func (m *Member) distribute(fetches kgo.Fetches, ended error) {
	fetches.EachError(m.checkTruncation) // This poll may already hold records from after a truncation.
	var fresh []*Partition
	fetches.EachPartition(func(f kgo.FetchTopicPartition) {
		at := TopicPartition{f.Topic, f.Partition}
		p := m.partition(at)
		if p != nil && (f.Err == nil || len(f.Records) > 0) {
			p.push(f.Records, f.HighWatermark) // Records before a corrupt batch are not fetched again.
			fresh = append(fresh, p)
		}
		switch {
		case f.Err == nil:
			m.Health.Clear(problemFetch(at))
		case errors.Is(f.Err, errUnpackLater):
			m.unpacker.used.Store(0)
		case errors.As(f.Err, new(*kgo.ErrDataLoss)): // It was handled above.
		case errors.Is(f.Err, kgo.ErrClientClosed), errors.Is(f.Err, errStopping), ended != nil && errors.Is(f.Err, ended):
		default:
			m.fetchFailed(at, p, f.Err)
		}
	})
	for _, p := range fresh { // This comes last, so that the partitions can share transactions.
		p.locked(p.startWorkers)
	}
}

// fetchFailed handles the error of a partition, or of a whole topic or broker if the partition is -1.
func (m *Member) fetchFailed(at TopicPartition, p *Partition, err error) {
	switch {
	case errors.As(err, new(*kgo.ErrGroupSession)):
		if m.Health.Count(problemGroup) == 0 { // Under KIP-848, failing heartbeats do not reach OnGroupManageError.
			m.Log.Warn("consumer group unavailable", "error", err)
		}
		return
	case p == nil && at.Partition >= 0: // It was revoked.
		return
	case p != nil:
		resumeLater := p.backOff()
		if resumeLater == nil {
			return
		} else if errors.Is(err, kerr.OffsetOutOfRange) {
			m.running.Go(func() { p.recoverOffset(resumeLater) })
			return
		}
		resumeLater()
		p.locked(func() { err = fmt.Errorf("from offset %d: %w", max(0, p.backlog.Expected()), err) })
	}
	// The client repeats an error while it lasts, but an idle partition never shows that it has ended.
	if m.Health.ReportFor(2*metadataAge, problemFetch(at), m.unreadable(at, fmt.Errorf("read %s: %w", at, err))) {
		m.Log.Error("fetch failed", "topic", at.Topic, "partition", at.Partition, "error", err)
	}
}

// unreadable marks a failure to read as an outage, except in the group's own topics, which hold only failed events.
func (m *Member) unreadable(at TopicPartition, err error) error {
	if at.Topic == "" || m.IsSource(at.Topic) {
		return health.Outage(err)
	}
	return err
}

// backOff pauses an unreadable partition, which the client would fetch in a tight loop. It returns the function that
// resumes it after a pause, or nil if the partition is already backing off.
func (p *Partition) backOff() (resumeLater func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.backingOff || p.closing {
		return nil
	}
	p.fetchErrors++
	p.setPaused(&p.backingOff, true)
	pause := p.m.Backoff.Pause(p.fetchErrors)
	resume := func() { p.locked(func() { p.setPaused(&p.backingOff, false) }) }
	return func() { time.AfterFunc(pause, resume) }
}

// setPaused changes one of the two reasons not to fetch the partition, and tells the client. p.mu is held.
func (p *Partition) setPaused(reason *bool, on bool) {
	if *reason == on || p.closing {
		return
	}
	only := map[string][]int32{p.At.Topic: {p.At.Partition}}
	if *reason = on; p.full || p.backingOff {
		p.m.client.Load().PauseFetchPartitions(only)
	} else {
		p.m.client.Load().ResumeFetchPartitions(only)
	}
}

// partition returns nil if this member does not own the partition.
func (m *Member) partition(at TopicPartition) *Partition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.parts[at]
}
