//go:build synctests

package consumersim

import (
	"context"
	"database/sql"
	"fmt"
	"math"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

// idle starts a consumer that has nothing to read.
func (s *service) idle(name string, maxConcurrency int) (stop func()) {
	ctx, stop := context.WithCancel(s.ctx)
	s.consumeUntil(ctx, consumer.Options{Group: name, Start: consumer.Latest, MaxConcurrency: maxConcurrency}, lasting(0, new(atomic.Int32)))
	return stop
}

// lasting returns a handler that takes a fixed time, and counts its running calls.
func lasting(d time.Duration, running *atomic.Int32) func(context.Context) error {
	return func(ctx context.Context) error {
		running.Add(1)
		defer running.Add(-1)
		sleepOr(d, ctx.Done())
		return ctx.Err()
	}
}

func TestPool_IdleConsumersCostABusyOneAtMostOneConnection(t *testing.T) {
	for _, c := range []struct{ size, idle, idleExplicit, explicit, batch, want int }{
		{size: 4, idle: 2, want: 2},
		{size: 10, idle: 6, want: 6},
		{size: 10, idle: 6, batch: 2, want: 6},
		{size: 10, idle: 2, idleExplicit: 1, want: 7},
		{size: 10, idle: 1, want: 6},
		{size: 10, idle: 2, explicit: 9, want: 9},
		{size: 1, idle: 2, want: 1},
		{size: 0, idle: 2, want: 32},
		{size: 100, idle: 2, want: 32},
	} {
		withService(t, fmt.Sprintf("%+v", c), c.size, 50, func(s *service) {
			for n := range c.idle {
				s.idle(fmt.Sprint("idle", n), c.idleExplicit)
			}
			var running atomic.Int32
			o, handle := consumer.Options{Group: group, MaxConcurrency: c.explicit, Batch: c.batch}, lasting(time.Hour, &running)
			if c.batch > 0 {
				o.BatchHandler = func(ctx context.Context, _ *sql.Tx, _ []consumer.Event) error { return handle(ctx) }
				s.consume(o, nil)
			} else {
				s.consume(o, handle)
			}
			time.Sleep(20 * time.Second)
			require.EqualValues(s.t, c.want, running.Load())
		})
	}
}

func TestPool_ShareShrinksBesideExplicitLimitsToLeaveAConnectionFree(t *testing.T) {
	for _, c := range []struct {
		size, sharing int
		limits        []int
		want          int // handlers of the consumers that share
	}{
		{size: 4, sharing: 1, limits: []int{1}, want: 2},
		{size: 4, sharing: 2, limits: []int{1}, want: 2},
		{size: 4, sharing: 1, limits: []int{1, 1}, want: 1},
		{size: 4, sharing: 1, limits: []int{1, 1, 1}, want: 1},
		{size: 4, sharing: 1, limits: []int{3}, want: 2},
		{size: 10, sharing: 1, limits: []int{2}, want: 7},
		{size: 10, sharing: 1, limits: []int{3}, want: 6},
		{size: 10, sharing: 1, limits: []int{2, 2}, want: 5},
		{size: 10, sharing: 1, limits: []int{1, 2}, want: 6},
		{size: 10, sharing: 1, limits: []int{8}, want: 6},
		{size: 10, sharing: 1, limits: []int{math.MaxInt, math.MaxInt}, want: 5},
		{size: 0, sharing: 1, limits: []int{8}, want: 32},
	} {
		withService(t, fmt.Sprintf("%+v", c), c.size, 50, func(s *service) {
			for n, limit := range c.limits {
				s.idle(fmt.Sprint("limited", n), limit)
			}
			var running atomic.Int32
			for n := range c.sharing {
				s.consume(consumer.Options{Group: fmt.Sprint(group, n)}, lasting(time.Hour, &running))
			}
			time.Sleep(20 * time.Second)
			require.EqualValues(s.t, c.want, running.Load())
		})
	}
}

func TestPool_HandlersThatQueryThePoolFinishBesideAnExplicitLimit(t *testing.T) {
	withService(t, "pool of four", 4, 20, func(s *service) {
		query := func(ctx context.Context) error {
			time.Sleep(time.Second)
			return s.pool.PingContext(ctx)
		}
		s.consume(consumer.Options{Group: "limited", MaxConcurrency: 1}, query)
		s.awaitRecovery(s.consume(consumer.Options{Group: group}, query), 40)
	})
}

func TestPool_LimitFollowsConsumersThatStartAndStop(t *testing.T) {
	for _, limit := range []int{0, 2} {
		withService(t, fmt.Sprint("MaxConcurrency ", limit), 8, 50, func(s *service) {
			var running atomic.Int32
			s.consume(consumer.Options{Group: group, SlowHandler: time.Hour}, lasting(time.Minute, &running))
			time.Sleep(20 * time.Second)
			require.EqualValues(s.t, 6, running.Load())
			stop := s.idle("idle", limit)
			time.Sleep(time.Minute)
			require.EqualValues(s.t, 5, running.Load())
			stop()
			time.Sleep(20 * time.Second)
			require.EqualValues(s.t, 6, running.Load(), "the connection is used before any handler ends")
		})
	}
}

func TestPool_AConsumerThatStopsWhileItWaitsKeepsNoConnection(t *testing.T) {
	withService(t, "behind a busy one", 4, 50, func(s *service) {
		var running atomic.Int32
		s.consume(consumer.Options{Group: group, SlowHandler: time.Hour}, lasting(time.Minute, &running))
		time.Sleep(10 * time.Second)
		ctx, stop := context.WithTimeout(s.ctx, 20*time.Second)
		defer stop()
		s.consumeUntil(ctx, consumer.Options{Group: "brief"}, lasting(0, new(atomic.Int32)))
		time.Sleep(80 * time.Second)
		require.EqualValues(s.t, 3, running.Load())
	})
}

func TestPool_OneStuckConsumerDoesNotStopTheOthers(t *testing.T) {
	withService(t, "one of three", 4, 50, func(s *service) {
		s.consume(consumer.Options{Group: "stuck"}, lasting(time.Hour, new(atomic.Int32)))
		quick := lasting(100*time.Millisecond, new(atomic.Int32))
		s.consume(consumer.Options{Group: "other"}, quick)
		s.awaitRecovery(s.consume(consumer.Options{Group: group}, quick), 100)
	})
}

func TestPool_AConsumerDoesNotQueueBehindTheBacklogsOfOthers(t *testing.T) {
	for _, size := range []int{2, 8} {
		withService(t, fmt.Sprint("pool of ", size), size, 100, func(s *service) {
			var running atomic.Int32
			third := s.consume(consumer.Options{Group: group}, lasting(time.Hour, &running))
			third.Pause()
			for _, name := range []string{"a", "b"} {
				s.consume(consumer.Options{Group: name}, lasting(5*time.Second, new(atomic.Int32)))
			}
			time.Sleep(12 * time.Second)
			third.Resume()
			time.Sleep(26 * time.Second) // On SQLite, the save of its positions can take its first turn.
			require.Positive(s.t, running.Load())
		})
	}
}
