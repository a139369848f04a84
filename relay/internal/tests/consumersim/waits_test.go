//go:build synctests

package consumersim

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// service runs consumers with their default timers on one pool. Its events have no id and its transactions take no lock, so
// SQLite lets them run concurrently.
type service struct {
	*world
	pool          *sql.DB
	ctx           context.Context
	running       sync.WaitGroup
	applied, dead atomic.Int32
}

func withService(t *testing.T, name string, poolSize, events int, f func(s *service)) {
	withoutFaults(t, name, func(w *world) {
		for n := 1; n < events; n++ {
			require.NoError(w.t, w.client.ProduceSync(w.t.Context(), &kgo.Record{Topic: topic, Key: fmt.Append(nil, n)}).FirstErr())
		}
		pool, err := sql.Open("sqlite", strings.TrimSuffix(w.dsn, "&_txlock=immediate"))
		require.NoError(w.t, err)
		defer pool.Close()
		pool.SetMaxOpenConns(poolSize)
		pool.SetMaxIdleConns(32)
		ctx, stop := context.WithCancel(w.t.Context())
		s := &service{world: w, pool: pool, ctx: ctx}
		defer s.running.Wait()
		defer stop()
		f(s)
	})
}

func (s *service) consume(o consumer.Options, handle func(context.Context) error) *consumer.Consumer {
	return s.consumeUntil(s.ctx, o, handle)
}

func (s *service) consumeUntil(ctx context.Context, o consumer.Options, handle func(context.Context) error) *consumer.Consumer {
	if o.Topics == nil {
		o.Topics = []string{topic}
	}
	o.DB, o.Dialect, o.Concurrency, o.DeadLetterTopic = s.pool, outbox.SQLite, 64, group+".dead"
	o.ID = inbox.IDSource{Headers: []string{"none"}, Path: "-", Missing: inbox.PassMissingID}
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		time.Sleep(time.Millisecond) // All consumers start before the first has an event.
		return s.net.DialContext(ctx, network, address)
	}
	o.Kafka = append([]kgo.Opt{kgo.SeedBrokers(seedAddress), kgo.Dialer(dial), kgo.DisableClientMetrics(), kgo.FetchMaxWait(5 * time.Second)}, o.Kafka...)
	o.Logger = slog.New(slog.NewTextHandler(s.world, nil))
	if handle != nil {
		o.Handler = func(ctx context.Context, _ *sql.Tx, _ consumer.Event) error { return handle(ctx) }
	}
	o.Hooks.DeadLettered = func(string, string, consumer.Class) { s.dead.Add(1) }
	o.Hooks.Handled = func(_, _ string, result consumer.Result, _ time.Duration) {
		if result == consumer.ResultOK {
			s.applied.Add(1)
		}
	}
	c := consumer.New(o)
	s.running.Go(func() { assert.NoError(s.t, c.Run(ctx)) })
	return c
}

func (s *service) awaitRecovery(c *consumer.Consumer, applied int32) {
	s.await("the events are applied", func() bool { return s.applied.Load() == applied && c.Ready() == nil })
	s.mu.Lock()
	defer s.mu.Unlock()
	require.NotContains(s.t, s.journal.String(), "level=ERROR")
}

func TestPool_HandlersLeaveAQuarterFreeByDefault(t *testing.T) {
	for _, c := range []struct{ size, consumers, explicit, want int }{
		{0, 1, 0, 32}, {100, 1, 0, 32}, {25, 1, 0, 18}, {10, 3, 0, 7}, {2, 2, 0, 1}, {1, 2, 0, 1}, {10, 1, 10, 10}, {0, 1, 40, 40},
	} {
		withService(t, fmt.Sprintf("%+v", c), c.size, 50, func(s *service) {
			var entered atomic.Int32
			var last *consumer.Consumer
			proceed := make(chan struct{})
			for n := range c.consumers {
				last = s.consume(consumer.Options{Group: fmt.Sprint(group, n), MaxConcurrency: c.explicit}, func(ctx context.Context) error {
					entered.Add(1)
					if <-proceed; c.want == c.size {
						return nil
					}
					return s.pool.PingContext(ctx)
				})
			}
			time.Sleep(20 * time.Second)
			assert.EqualValues(s.t, c.want, entered.Load())
			close(proceed)
			s.awaitRecovery(last, int32(50*c.consumers))
		})
	}
}

func TestPool_IsReportedOnlyWhenNothingMoves(t *testing.T) {
	for _, explicit := range []int{0, 32} {
		withService(t, fmt.Sprint("busy with MaxConcurrency ", explicit), 4, 200, func(s *service) {
			c := s.consume(consumer.Options{Group: group, MaxConcurrency: explicit}, func(context.Context) error { time.Sleep(2 * time.Second); return nil })
			s.await("it is ready", func() bool { return c.Ready() == nil })
			for range 100 {
				time.Sleep(time.Second)
				require.NoError(s.t, c.Ready())
			}
			s.awaitRecovery(c, 200)
		})
	}
	withService(t, "handlers wait for a second connection", 4, 20, func(s *service) {
		c := s.consume(consumer.Options{Group: group, MaxConcurrency: 8}, func(ctx context.Context) error {
			time.Sleep(time.Second)
			return s.pool.PingContext(ctx)
		})
		time.Sleep(45 * time.Second)
		require.Regexp(s.t, `(?s)pool is full.*MaxConcurrency`, c.Ready())
		require.NotRegexp(s.t, "database|silent|SlowHandler", c.Ready())
	})
	withService(t, "the service holds every connection", 1, 1, func(s *service) {
		conn, err := s.pool.Conn(s.ctx)
		require.NoError(s.t, err)
		c := s.consume(consumer.Options{Group: group}, func(context.Context) error { return nil })
		time.Sleep(40 * time.Second)
		for range 300 {
			time.Sleep(time.Second)
			require.ErrorContains(s.t, c.Ready(), "pool is full")
		}
		conn.Close()
		s.awaitRecovery(c, 1)
	})
	withService(t, "another consumer holds the share", 2, 1, func(s *service) {
		s.consume(consumer.Options{Group: "slow", SlowHandler: time.Hour}, func(context.Context) error { time.Sleep(time.Minute); return nil })
		time.Sleep(10 * time.Second)
		c := s.consume(consumer.Options{Group: group}, func(context.Context) error { return nil })
		time.Sleep(45 * time.Second)
		require.ErrorContains(s.t, c.Ready(), "other consumers")
		s.awaitRecovery(c, 2)
	})
}

// interrupted imitates a statement that HandlerTimeout interrupts.
func interrupted(ctx context.Context) error {
	<-ctx.Done()
	return driver.ErrBadConn
}

func TestTimeoutGrace_IsVisibleAndLastsFifteenMinutesUnlessNegative(t *testing.T) {
	for grace, dead := range map[time.Duration]int32{0: 1, -1: 0} {
		withService(t, grace.String(), 0, 1, func(s *service) {
			c := s.consume(consumer.Options{Group: group, HandlerTimeout: time.Second, TimeoutGrace: grace, Retry: consumer.Retry{Attempts: 3}}, interrupted)
			time.Sleep(15 * time.Minute)
			require.Zero(s.t, s.dead.Load())
			require.ErrorContains(s.t, c.Ready(), "HandlerTimeout")
			time.Sleep(30 * time.Second)
			require.Equal(s.t, dead, s.dead.Load())
			require.Equal(s.t, dead == 1, c.Ready() == nil)
		})
	}
}

// An event may be retried an hour later, but a database that is back must not wait for that.
func TestRetry_LongWaitsAreTheEventsOwn(t *testing.T) {
	for cause, want := range map[string]int32{"database is locked": 2, "not yet": 1} {
		withService(t, cause, 0, 1, func(s *service) {
			var runs atomic.Int32
			s.consume(consumer.Options{Group: group, Retry: consumer.Retry{Initial: time.Hour, Max: time.Hour}},
				func(context.Context) error { runs.Add(1); return errors.New(cause) })
			s.await("the first run", func() bool { return runs.Load() > 0 })
			time.Sleep(11 * time.Second)
			require.Equal(s.t, want, runs.Load())
		})
	}
}
