package kafka

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/internal/backlog"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/internal/position/offsetmeta"
)

// TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (at TopicPartition) String() string {
	if at.Partition < 0 {
		return cmp.Or(at.Topic, "from a broker")
	}
	return fmt.Sprintf("%s-%d", at.Topic, at.Partition)
}

// Partition is one assignment of a partition, which lasts until it is revoked or lost.
type Partition struct {
	At  TopicPartition
	Ctx context.Context // It ends when the partition's handlers must stop.

	m            *Member
	log          *slog.Logger
	cancel       context.CancelFunc
	closed, idle chan struct{} // They are closed when no work may start, and when all work has then ended.
	doubts       atomic.Int64  // How often it has been held. It changes under mu.
	inherited    atomic.Int64  // An earlier owner can have read the records below this offset.
	announced    atomic.Int64  // The calls of Suspects that were about those.

	mu                sync.Mutex
	backlog           *backlog.Backlog
	timer             *time.Timer // It fires when the next delayed key is due. Firing earlier is harmless.
	workers, busy     int         // Its own goroutines, and the batches of any goroutine that hold its deliveries.
	prepared, closing bool
	full, backingOff  bool     // Fetching has stopped for a full buffer, or after an error.
	counted           int64    // Its part of the member's buffered bytes.
	fetchErrors       int      // The number of them in a row.
	topicID           [16]byte // As of the assignment, or zero if it is unknown.
	newTopicID        [16]byte // The id of the topic that has replaced it, or zero.
	end, committed    int64
	epoch             int32
	fetched, seeking  bool              // The client has fetched it, and must yet go to the offset that the backlog expects.
	assignment        *assignment       // It is nil if the partition has no position.
	awaitsCheckpoint  bool              // It has none, and is held until a checkpoint has found the database in order.
	report            offsetmeta.Report // What its offset is to carry.
	sent              string            // The metadata that Kafka has, or "" if it must be committed.
	surveyed          int64             // The offset at the last survey, which has been the same since moved.
	moved             time.Time
	overdue           int // The number of overdue keys at the last survey.
	listed            listing
	starved           time.Time // Since when it has had work and no handler, or zero.
}

func newPartition(m *Member, at TopicPartition) *Partition {
	ctx, cancel := context.WithCancel(m.work)
	p := &Partition{
		At: at, Ctx: ctx, m: m, cancel: cancel, log: m.Log.With("topic", at.Topic, "partition", at.Partition),
		backlog: backlog.New(m.KeylessUnordered), committed: -1, epoch: -1, closed: make(chan struct{}), idle: make(chan struct{}),
	}
	if m.Positions != nil && m.IsSource(at.Topic) {
		p.assignment = &assignment{held: true, fetched: position.None, saved: position.None, row: position.None, needs: position.None, got: time.Now()}
	} else {
		p.awaitsCheckpoint = m.Positions != nil
	}
	// Only a dead-letter topic with a name of its own is worth a commit, so that tools find it.
	if at.Partition != 0 || m.DeadLetterTopic == "" || m.DeadLetterTopic == m.Group+".dead" {
		p.sent = offsetmeta.Plain(m.DeadLetterTopic)
	}
	p.timer = time.AfterFunc(time.Hour, func() { p.locked(p.startWorkers) })
	return p
}

func (p *Partition) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

func (p *Partition) prepare() {
	if p.m.Applier.Prepare(p) {
		p.locked(func() { p.prepared = true; p.startWorkers() })
	}
}

// Inherited reports whether an earlier owner can have begun to handle a record.
func (p *Partition) Inherited(offset int64) bool { return offset < p.inherited.Load() }

// Suspects reports whether a handler is one of the first for inherited records. An event that killed the earlier owner is
// among those, at the latest after a few deaths, because the others are applied meanwhile.
func (p *Partition) Suspects(offset int64) bool {
	return p.Inherited(offset) && p.announced.Add(1) <= int64(p.m.Concurrency)
}

// push queues fetched records. A closing partition drops them, because its next owner reads them again.
func (p *Partition) push(records []*kgo.Record, end int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.end, p.fetchErrors, p.fetched = end, 0, true; p.closing {
		return
	} else if p.seeking {
		p.m.seeks.Store(true)
		return
	}
	for _, r := range records {
		it := backlog.NewDelivery(r)
		p.m.Applier.Admit(it)
		p.backlog.Push(it)
		p.epoch = r.LeaderEpoch
	}
	p.limitBuffer()
}

// limitBuffer pauses a partition that has filled its share, until half of that is free. While the member has room, the events
// that have failed do not count, so that the keys behind many failing ones are still read. p.mu is held.
func (p *Partition) limitBuffer() {
	used, budget := int64(p.backlog.Bytes), int64(p.m.Budget())
	if p.closing {
		return
	}
	total := p.m.buffered.Add(used - p.counted)
	if p.counted = used; total < budget {
		used -= int64(p.backlog.FailingBytes)
	}
	share := budget / max(1, p.m.partitions.Load())
	p.setPaused(&p.full, used > share || p.full && used > share/2)
}

// close stops handing out work. The returned channel is closed once no batch holds a delivery of the partition.
func (p *Partition) close() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closing {
		p.closing = true
		p.m.buffered.Add(-p.counted)
		p.timer.Stop()
		if close(p.closed); p.busy == 0 {
			close(p.idle)
		}
	}
	return p.idle
}

// progress is an offset to commit.
type progress struct {
	kgo.EpochOffset
	metadata   string
	reports    bool // The metadata has a report.
	newTopicID [16]byte
	of         *Partition
}

// progress returns what to commit, and whether Kafka lacks it.
func (p *Partition) progress() (progress, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	offset, reports := p.backlog.Offset(), p.report.Partitions != nil && !p.closing && !p.m.reportsRefused.Load()
	switch s := p.assignment; {
	case p.m.stopped.Load():
		return progress{}, false
	case p.newTopicID != [16]byte{}: // A fetch or an assignment that was under way may still bring an offset of the old topic.
		offset = 0
	case s == nil:
	case !s.started && (!reports || s.name == position.Row{}):
		return progress{}, false
	case s.saved == position.None && p.topicID != [16]byte{}: // A report needs an offset; see metadata.
		offset = cmp.Or(s.log, &anyBounds).start
	default:
		offset = s.saved
	}
	metadata := p.metadata(offset, reports)
	if metadata != p.sent {
		p.sent = "" // A commit can take effect without an answer.
	}
	return progress{kgo.EpochOffset{Epoch: p.epoch, Offset: offset}, metadata, reports, p.newTopicID, p}, offset >= 0 && (offset != p.committed || p.sent == "")
}

// Status is consumer.PartitionStatus.
type Status struct {
	Topic          string
	Partition      int32
	Committed, Lag int64
	BufferedBytes  int
	Paused         bool
}

// Status returns a snapshot of the partition.
func (p *Partition) Status() Status {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := Status{Topic: p.At.Topic, Partition: p.At.Partition, Committed: p.committed, BufferedBytes: p.backlog.Bytes, Paused: p.full || p.m.PausedAt() != nil}
	if offset := p.backlog.Offset(); offset >= 0 {
		s.Lag = max(0, p.end-offset)
	}
	return s
}
