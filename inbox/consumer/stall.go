package consumer

import (
	"context"
	"database/sql/driver"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/internal/consumerlink"
)

const (
	// connectTimeout leaves a driver time to pass over a silent host in a list.
	connectTimeout = 15 * time.Second
	// ownWorkTimeout bounds database work that runs no handler.
	ownWorkTimeout = 30 * time.Second
	// dropTimeout bounds the check that a driver makes before it hands out an idle connection.
	dropTimeout = 100 * time.Millisecond
)

var errTransactionLost = errors.New("the transaction's connection is silent or lost")

// stallAfter is how long an event or a partition may stand still before Ready fails.
func (o *Options) stallAfter() time.Duration { return max(o.SlowHandler, consumerlink.MinStall) }

// supervised is the context of a transaction that supervise watches.
type supervised struct {
	context.Context
	phase atomic.Int64 // It grows when a handler starts and when it returns, so it is odd while one runs.
}

type supervisedKey struct{}

func (s *supervised) Value(key any) any {
	if key == (supervisedKey{}) {
		return s
	}
	return s.Context.Value(key)
}

// nextPhase is called before and after a handler runs.
func nextPhase(ctx context.Context) {
	if s, ok := ctx.Value(supervisedKey{}).(*supervised); ok {
		s.phase.Add(1)
	}
}

// supervise watches the transaction that begins with an event. Once it has stalled, Ready fails, and the returned context is
// canceled if the transaction is lost. A failover can leave a connection silent for ever.
func (c *Consumer) supervise(parent context.Context, j *job) (_ context.Context, end func()) {
	// The context outlives the attempt, because a handler may have passed it on.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(parent))
	unlink := context.AfterFunc(parent, func() { cancel(context.Cause(parent)) })
	s := &supervised{Context: ctx}
	watching, stop := context.WithCancel(context.Background())
	record, locks := j.record, c.remembers(j)
	ended := remind(c.o.stallAfter(), func() {
		key := fmt.Sprintf("event at %s-%d offset %d", record.Topic, record.Partition, record.Offset)
		c.problem(key, fmt.Errorf("event %q has taken more than %s; raise Options.SlowHandler if that is normal", record.EventID, c.o.stallAfter()))
		defer c.solve(key)
		for before := int64(0); watching.Err() == nil; sleep(watching, c.o.stallAfter()) {
			phase := s.phase.Load()
			ownStatementHangs := phase == before && phase%2 == 0
			// A long handler and a dead connection look alike, but only a live transaction holds the lock of its inbox row.
			lost := ownStatementHangs || !c.poolIsFull() && (!c.reachable(watching) && !c.reconnect(watching) || locks && c.isUnlocked(watching, record))
			if before = phase; lost && watching.Err() == nil {
				cancel(errTransactionLost)
				<-watching.Done()
			}
		}
	})
	return s, func() {
		stop()
		ended()
		unlink()
	}
}

// isUnlocked takes the event's place in the fence, and gives it back.
func (c *Consumer) isUnlocked(ctx context.Context, record inbox.Record) bool {
	ctx, cancel := context.WithTimeout(ctx, pingTimeout)
	defer cancel()
	tx := &transaction{o: &c.o, ctx: ctx}
	defer func() { _ = tx.Rollback() }()
	_, err := c.fence.Apply(ctx, tx, record, func(context.Context) error { return nil })
	return err == nil
}

func (c *Consumer) reconnect(ctx context.Context) bool {
	c.dropConnections(ctx)
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return c.o.DB.PingContext(ctx) == nil
}

// dropConnections closes the idle connections, at most once a second. They may all lead to a former primary.
func (c *Consumer) dropConnections(ctx context.Context) {
	last, now := c.dropped.Load(), time.Now()
	if ctx.Err() != nil || last != nil && now.Sub(*last) < time.Second || !c.dropped.CompareAndSwap(last, &now) {
		return
	}
	if pool, borrowed := c.o.DB.Driver().(consumerlink.Pool); borrowed {
		pool.ResetPool()
	}
	for range c.o.DB.Stats().Idle {
		ctx, cancel := context.WithTimeout(ctx, dropTimeout)
		if conn, err := c.o.DB.Conn(ctx); err == nil {
			_ = conn.Raw(func(any) error { return driver.ErrBadConn }) // This makes database/sql close it.
		}
		cancel()
	}
}

func (c *Consumer) poolIsFull() bool {
	if pool, borrowed := c.o.DB.Driver().(consumerlink.Pool); borrowed {
		return pool.PoolIsFull()
	}
	s := c.o.DB.Stats()
	return s.MaxOpenConnections > 0 && s.InUse >= s.MaxOpenConnections
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}
