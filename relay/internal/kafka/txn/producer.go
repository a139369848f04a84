// Package txn publishes exactly once. Each write of a Producer commits at most one Kafka transaction, which holds:
//
//   - the events' records,
//   - their progress, which tells a later owner of the lanes that these rows are published, and
//   - the lanes' offsets, which the broker accepts only from a current member of the group.
//
// A reader of committed records sees all of it or nothing, and so does a relay that takes the lanes over. A record is
// reported only once its outcome is known. If the response to a commit is lost, the flow sends and reports nothing until it
// has found out (commit.go).
//
// A write runs in a goroutine of its own, so that it can finish after its context has ended, and writes never overlap. The
// only other goroutines abort abandoned transactions, or ask whether one has completed. Transactional ids belong to this
// process alone.
package txn

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/topics"
)

// Lanes is what a Producer needs of the group. lanes.Ownership implements and documents it.
type Lanes interface {
	Membership
	Ledger
}

// Membership says under which generation of the group this relay owns its lanes.
type Membership interface {
	Owns(lane int32) bool
	AwaitOwned(ctx context.Context, lanes []int32) error
	AwaitMember(ctx context.Context, lanes []int32) (control.Member, error)
	Rejected(control.Member)
}

// Ledger keeps a lane's offset and metadata in step with the progress whose rows may be unmarked.
type Ledger interface {
	Offset(lane int32) control.Commit

	AddRecord(lane int32, offset int64)
	RemoveRecord(lane int32, offset int64)

	AddInline(rows map[int32]string) (number uint64)
	ConfirmInline(lanes []int32, number uint64)
	RemoveInline(lanes []int32, number uint64)
	HasInline(lane int32, number uint64) bool
	DisableInline()
}

// Producer is the event.Sink of one flow.
type Producer struct {
	conn    *conn.Conn // No record goes through its shared client.
	cache   *topics.Cache
	control *control.Topic
	lanes   Lanes
	flow    int

	turn     chan struct{}   // holds a token during a write
	closing  chan struct{}   // closed when Close begins
	life     context.Context // ends when Close stops waiting
	endLife  context.CancelFunc
	slots    []*slot
	free     chan *slot    // the slots whose last transaction is marked
	aborting chan struct{} // holds a token for each abort in the background

	// Only the write that has the turn uses these.
	ackTimeout, firstAckTimeout ackTimeout // The first round of a client must also connect.
	clusterDelay                conn.Peak  // what a slow cluster adds to a transaction
	lastID                      int
	maxTimeout                  time.Duration // of a transaction; lowered when brokers reject it

	unresponsive unresponsive
	sharesKeys   atomic.Bool // See ShareKeys.

	mu      sync.Mutex
	current *write // nil between writes
	closed  bool
}

var _ event.Writer = (*Producer)(nil)

// New connects to nothing yet. The Producer closes c. The flows of one relay need different numbers.
func New(c *conn.Conn, cache *topics.Cache, topic *control.Topic, lanes Lanes, flow int) *Producer {
	p := &Producer{
		conn: c, cache: cache, control: topic, lanes: lanes, flow: flow, maxTimeout: maxTransactionTimeout,
		turn: make(chan struct{}, 1), closing: make(chan struct{}), free: make(chan *slot, Slots), aborting: make(chan struct{}, maxAborts),
	}
	p.ackTimeout = ackTimeout{least: c.Options.ResponseTimeout, next: c.Options.ResponseTimeout, most: c.Config.RequestTimeout}
	p.firstAckTimeout = p.ackTimeout
	p.life, p.endLife = context.WithCancel(context.Background())
	for n := range Slots {
		p.slots = append(p.slots, &slot{producer: p, number: n})
		p.free <- p.slots[n]
	}
	return p
}

// ShareKeys says that Write gets parked events. The log reader, which may be another relay, publishes their keys too.
func (p *Producer) ShareKeys() { p.sharesKeys.Store(true) }

// Write implements event.Writer. Writes take turns: a second one waits for the first to end. It also waits while too many of
// the flow's transactions are not marked. Every record is reported when it returns, unless ctx has ended; the open
// transaction is then finished and reported in the background. On a closed sink it returns without reporting anything.
func (p *Producer) Write(ctx context.Context, recs []event.Record, report func(i int, r event.Result)) {
	if p.sharesKeys.Load() {
		p.cache.Expire()
	}
	w := p.newWrite(recs, report)
	select {
	case <-p.closing:
		return
	default:
	}
	select {
	case p.turn <- struct{}{}:
	case <-p.closing:
		return
	case <-ctx.Done():
		w.failAll(conn.Cancelled())
		return
	}
	done := make(chan struct{})
	if !p.conn.Go(func() {
		defer close(done)
		p.setCurrent(w)
		w.run(ctx)
		p.setCurrent(nil)
		<-p.turn
	}) {
		<-p.turn
		return
	}
	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (p *Producer) setCurrent(w *write) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.current = w
}

// Close implements event.Writer. It must not be called from a report. The error counts the records that were dropped: either
// they were not committed, or the lanes' next owner will read that they were. Ending the open transaction may take half
// a second longer than ctx.
func (p *Producer) Close(ctx context.Context) error {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return nil
	}
	p.closed = true
	close(p.closing)
	p.mu.Unlock()
	select {
	case p.turn <- struct{}{}: // It is never given back.
	case <-ctx.Done():
	}
	p.mu.Lock()
	w := cmp.Or(p.current, &write{})
	p.mu.Unlock()
	unreported := w.unreported.Load()
	p.endLife()
	var closing sync.WaitGroup
	for _, s := range p.slots {
		closing.Go(s.close)
	}
	closing.Wait()
	if id, open := w.transactionalID.Load().(string); open && unreported > 0 {
		p.fenceOnceMore(ctx, id) // Readers of committed records would otherwise wait for its timeout.
	}
	if p.conn.Close(); unreported > 0 {
		return fmt.Errorf("close the Kafka client: up to %d records are unacknowledged: %w", unreported, context.Cause(ctx))
	}
	return nil
}

// Health never blocks on the network. A write that makes no progress counts against all of its topics.
func (p *Producer) Health() conn.Health {
	h := conn.Health{Trouble: p.conn.Trouble()}
	p.unresponsive.report(&h)
	p.mu.Lock()
	defer p.mu.Unlock()
	if w := p.current; w != nil {
		h.Bytes = w.bytes.Load()
		at, started := w.lastProgress()
		if stuck := time.Since(at); started && stuck > p.conn.RoundTimeout(at, p.conn.Options.ResponseTimeout, h.Bytes) {
			for _, topic := range w.topics {
				h.Topics = conn.WithTopic(h.Topics, topic)
			}
		}
	}
	return h
}
