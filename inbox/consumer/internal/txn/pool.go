package txn

import (
	"cmp"
	"context"
	"database/sql"
	"database/sql/driver"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/inbox/consumer/internal/health"
	"github.com/postrider/postrider/internal/consumerlink"
	"github.com/postrider/postrider/outbox"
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
	borrowed consumerlink.Pool // It is set if DB only borrows the connections of a pgx pool.
	share    *share

	slots, reserved, probing semaphore
	active, queued           atomic.Int64              // Running attempts, and workers that wait in Acquire.
	dropped                  atomic.Pointer[time.Time] // When the idle connections were last closed.
}

// share is the part of a limited pool that its consumers use by default. The rest is left for the service, for handlers
// that need a second connection, and for probes.
type share struct {
	consumers     int
	total, common semaphore    // All of it, and what remains once each consumer has reserved one connection.
	begun         atomic.Int64 // The number of transactions that have got a connection.
}

var (
	sharesMu sync.Mutex // It also guards the fields of each share, except begun.
	shares   = map[any]*share{}
)

// NewPool returns a pool that shares nothing until it is opened.
func NewPool(c Config) *Pool {
	return &Pool{Config: c, share: &share{},
		slots: make(semaphore, cmp.Or(c.MaxConcurrency, 32)), reserved: make(semaphore, 1), probing: make(semaphore, 1)}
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
	p.share.consumers++
	shares[id] = p.share
	var monitor sync.WaitGroup
	stop := make(chan struct{})
	monitor.Go(func() { p.monitor(stop) })
	return func() {
		close(stop)
		if monitor.Wait(); p.borrowed != nil {
			_ = p.DB.Close()
		}
		sharesMu.Lock()
		defer sharesMu.Unlock()
		if p.share.consumers--; p.share.consumers == 0 {
			delete(shares, id)
		}
	}
}

// Acquire waits until one more handler may run. It returns nil if stop is closed first.
func (p *Pool) Acquire(stop <-chan struct{}) (release func()) {
	p.queued.Add(1)
	defer p.queued.Add(-1)
	var held []semaphore
	release = func() {
		for _, s := range held {
			<-s
		}
	}
	for _, either := range p.limits() {
		select {
		case either[0] <- struct{}{}:
			held = append(held, either[0])
		case either[1] <- struct{}{}:
			held = append(held, either[1])
		case <-stop:
			release()
			return nil
		}
	}
	return release
}

// limits returns pairs of semaphores, and a handler needs one of each pair. They follow the pool's current size.
func (p *Pool) limits() [][2]semaphore {
	_, size := p.usage()
	if size == 0 || p.MaxConcurrency > 0 {
		return [][2]semaphore{{p.slots}}
	}
	sharesMu.Lock()
	defer sharesMu.Unlock()
	s, total := p.share, max(1, int(0.75*float64(size)))
	return [][2]semaphore{{p.slots}, {p.reserved, s.common.resize(max(0, total-s.consumers))}, {s.total.resize(total)}}
}

type semaphore chan struct{}

func (s *semaphore) resize(n int) semaphore {
	if cap(*s) != n {
		*s = make(semaphore, n)
	}
	return *s
}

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
			_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // This makes database/sql close it.
		}
		cancel()
	}
}
