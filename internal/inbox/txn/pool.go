package txn

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"github.com/postrider/postrider/internal/backlog/failure"
	"github.com/postrider/postrider/internal/base/health"
	"github.com/postrider/postrider/internal/inbox/consumerlink"
	"github.com/postrider/postrider/internal/position"
	"github.com/postrider/postrider/outbox"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"
)

// Config describes a consumer's database. Fields without a comment are those of consumer.Options.
type Config struct {
	DB             *sql.DB
	Dialect        outbox.Dialect
	TxOptions      *sql.TxOptions
	MaxConcurrency int           // Zero means 32, within the share of a limited pool.
	StallAfter     time.Duration // How long a transaction or the pool may stand still.
	Health         *health.Board
	Log            *slog.Logger
}

// Pool is one consumer's use of a connection pool.
type Pool struct {
	Config
	Opening string // A write that locks nothing, for Own. It does not change once handlers run.

	server   atomic.Pointer[position.Server]
	sessions sessions

	borrowed consumerlink.Pool // It is set if DB only borrows the connections of a pgx pool.
	share    *share
	held     int             // The connections of the share that its workers have.
	waiting  []chan struct{} // Its workers that wait for one, oldest first.

	slots, probing semaphore
	active, queued atomic.Int64              // Running attempts, and workers that wait in Acquire.
	ended          atomic.Bool               // An attempt has ended since the monitor's last sample, and the next may not have begun.
	dropped        atomic.Pointer[time.Time] // When the idle connections were last closed.
}

// share is the part of a limited pool that its consumers use by default. The rest is left for the service, for handlers
// that need a second connection, and for probes.
type share struct {
	members []*Pool      // The consumers without a MaxConcurrency. The one that was served last is at the end.
	limited []*Pool      // The consumers with one, which take their connections beside the share.
	held    int          // It includes handlers that have outlived their consumer.
	begun   atomic.Int64 // The number of transactions that have got a connection.
}

var (
	sharesMu sync.Mutex // It also guards the fields of each share, except begun, and held and waiting of each Pool.
	shares   = map[any]*share{}
)

// NewPool returns a pool that shares nothing until it is opened.
func NewPool(c Config) *Pool {
	return &Pool{Config: c, share: &share{}, sessions: sessions{known: map[weak.Pointer[byte]]session{}},
		slots: make(semaphore, cmp.Or(c.MaxConcurrency, 32)), probing: make(semaphore, 1)}
}

// Open joins the other consumers of the same connections, and monitors the pool until leave is called.
func (p *Pool) Open() (leave func()) {
	var id any = p.DB
	if p.borrowed, _ = p.DB.Driver().(consumerlink.Pool); p.borrowed != nil {
		id = p.borrowed.PoolID()
	}
	sharesMu.Lock()
	defer sharesMu.Unlock()
	p.share = cmp.Or(shares[id], p.share)
	if p.MaxConcurrency == 0 {
		p.share.members = slices.Insert(p.share.members, 0, p)
	} else {
		p.share.limited = append(p.share.limited, p)
	}
	shares[id] = p.share
	var monitor sync.WaitGroup
	stop := make(chan struct{})
	monitor.Go(func() { p.monitor(stop) })
	return func() {
		close(stop)
		if monitor.Wait(); p.borrowed != nil {
			_ = p.DB.Close()
		}
		p.updateShare(func(s *share) {
			s.members, s.limited = without(s.members, p), without(s.limited, p)
			if len(s.members)+len(s.limited) == 0 {
				delete(shares, id)
			}
		})
	}
}

// Acquire waits until one more handler may run. It returns nil if stop is closed first.
func (p *Pool) Acquire(stop <-chan struct{}) (release func()) {
	p.queued.Add(1)
	defer p.queued.Add(-1)
	select {
	case p.slots <- struct{}{}:
	case <-stop:
		return nil
	}
	if p.MaxConcurrency > 0 {
		return func() { <-p.slots }
	}
	granted := make(chan struct{})
	p.updateShare(func(*share) { p.waiting = append(p.waiting, granted) })
	release = func() {
		p.updateShare(func(s *share) {
			select {
			case <-granted: // This can also happen just after stop is closed.
				p.held--
				s.held--
			default:
				p.waiting = without(p.waiting, granted)
			}
		})
		<-p.slots
	}
	select {
	case <-granted:
		return release
	case <-stop:
		release()
		return nil
	}
}

// updateShare makes a change under the lock, and then hands out what is free at the pool's current size.
func (p *Pool) updateShare(change func(*share)) {
	s := p.share
	_, size := p.usage()
	sharesMu.Lock()
	defer sharesMu.Unlock()
	change(s)
	for total := s.total(size); s.held < total; {
		next := s.neediest()
		// One of several consumers leaves a connection, so that it cannot stop the others by itself.
		if next == nil || len(s.members) > 1 && next.held >= max(1, total-1) {
			return
		}
		close(next.waiting[0])
		next.waiting = next.waiting[1:]
		next.held++
		s.held++
		s.members = append(without(s.members, next), next)
	}
}

// total returns how many connections the members may hold together. If handlers held the whole pool, those that need a second
// connection would deadlock, so the share makes room for the limited consumers. Each of them costs it at most one
// connection, because a high limit may never be reached.
func (s *share) total(poolSize int) int {
	if poolSize == 0 {
		return math.MaxInt
	}
	usual, room := int(0.75*float64(poolSize)), poolSize-1
	for _, p := range s.limited {
		room = max(0, room-p.MaxConcurrency)
	}
	return max(1, usual-len(s.limited), min(usual, room))
}

// neediest returns the waiting consumer that has the fewest connections, or nil. In order of arrival, a consumer would wait
// for the backlogs of the others.
func (s *share) neediest() (next *Pool) {
	for _, p := range s.members {
		if len(p.waiting) > 0 && (next == nil || p.held < next.held) {
			next = p
		}
	}
	return next
}

func without[T comparable](list []T, item T) []T {
	return slices.DeleteFunc(list, func(other T) bool { return other == item })
}

type semaphore chan struct{}

// usage returns a size of zero for an unlimited pool.
func (p *Pool) usage() (inUse, size int) {
	if p.borrowed != nil {
		return p.borrowed.PoolUsage()
	}
	s := p.DB.Stats()
	return s.InUse, s.MaxOpenConnections
}

func (p *Pool) full() bool {
	inUse, size := p.usage()
	return size > 0 && inUse >= size
}

// dropIdle closes the idle connections, at most once a second. After a failover, only new ones find the new primary.
func (p *Pool) dropIdle(ctx context.Context) {
	last, now := p.dropped.Load(), time.Now()
	if ctx.Err() != nil || last != nil && now.Sub(*last) < time.Second || !p.dropped.CompareAndSwap(last, &now) {
		return
	}
	if p.borrowed != nil {
		p.borrowed.ResetPool()
	}
	for range p.DB.Stats().Idle {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond) // A driver may ping before it hands one out.
		if conn, err := p.DB.Conn(ctx); err == nil {
			discard(conn)
		}
		cancel()
	}
}

// Borrow runs a checkpoint. Nothing waits for it, so it is no active attempt.
func (p *Pool) Borrow(parent context.Context, f func(context.Context, position.Database) error) failure.Attempt {
	// On SQLite it waits for any handler's write lock, so it must not hold the connection that the handler may need next.
	if _, size := p.usage(); size > 1 && p.Dialect == outbox.SQLite {
		release := p.Acquire(parent.Done())
		if release == nil {
			return failure.Attempt{Err: failure.ErrPoolFull}
		}
		defer release()
	}
	ctx, cancel := context.WithTimeout(parent, ownTimeout)
	defer cancel()
	wasFull, connected := p.full(), false
	err := p.WithOwn(ctx, func(db *Own) error {
		err := db.limit(ctx)
		if connected = db.conn != nil; err != nil {
			return err
		}
		return f(ctx, db)
	})
	switch {
	case err == nil || ctx.Err() == nil:
	case !connected && (wasFull || p.full()):
		err = failure.ErrPoolFull
	default:
		err = fmt.Errorf("%w in %s", failure.ErrSilent, ownTimeout)
	}
	a := failure.Attempt{Dialect: p.Dialect, Err: err}
	if a.SuggestsFailover() {
		p.dropIdle(parent)
	}
	return a
}
