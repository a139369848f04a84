package consumertest

import (
	"bytes"
	"context"
	"database/sql"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/tests/testproxy"
)

// TestConsumer_ACutConnectionCostsNoAttempt holds that an event is not blamed for a transaction whose connection was
// cut under its handler, although the database answers the next question, on another one.
func TestConsumer_ACutConnectionCostsNoAttempt(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, s server) {
		w := mixed(t, s, 1)
		w.produce(w.events(0, 0, 3, "a")...)
		wire := w.overAWire(s)
		var calls, attempts atomic.Int32
		w.start(func(o *consumer.Options) {
			o.DB, o.Retry.Attempts = wire.db, 1
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				attempts.Store(max(attempts.Load(), int32(e.Attempt)))
				if calls.Add(1) <= 3 {
					wire.Cut()
				}
				return w.apply(ctx, tx, e)
			}
		})
		w.await("end", func() bool { return w.committed(w.topic, 0) == 3 })
		require.Equal(t, []string{"0", "1", "2"}, w.effects("a"))
		require.Equal(t, int32(1), attempts.Load())
		require.Empty(t, w.read("g.dead"))
		require.GreaterOrEqual(t, calls.Load(), int32(6), "nothing was cut")
	})
}

// TestConsumer_AnotherServersCutConnectionIsTheEventsFault holds that an error which only looks like a lost connection, as
// of a call that the handler makes elsewhere, counts as an attempt while its transaction is sound.
func TestConsumer_AnotherServersCutConnectionIsTheEventsFault(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 1, "a")...)
	var calls atomic.Int32
	w.start(func(o *consumer.Options) {
		o.Retry.Attempts = 2
		o.Handler = func(context.Context, *sql.Tx, consumer.Event) error {
			calls.Add(1)
			return &net.OpError{Op: "read", Net: "tcp", Err: syscall.ECONNRESET}
		}
	})
	w.await("the letter", func() bool { return len(w.read("g.dead")) == 1 })
	require.Equal(t, int32(2), calls.Load())
}

// TestConsumer_AnEventThatCutsConnectionsDies holds that an event whose statements make the server hang up each time does
// not hold its key for ever.
func TestConsumer_AnEventThatCutsConnectionsDies(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, s server) {
		w := mixed(t, s, 1)
		w.produce(w.events(0, 0, 2, "a", "b")...)
		wire := w.overAWire(s)
		w.start(func(o *consumer.Options) {
			o.DB, o.Retry.Attempts, o.Concurrency = wire.db, 1, 1
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				if e.ID == "e-0-0" {
					wire.Cut()
				}
				return w.apply(ctx, tx, e)
			}
		})
		w.await("end", func() bool { return w.committed(w.topic, 0) == 2 })
		require.Equal(t, []string{"1"}, w.effects(""))
		require.Len(t, w.read("g.dead"), 1)
	})
}

// wire is a database behind connections that can be cut.
type wire struct {
	*testproxy.Proxy
	db          *sql.DB
	dsn         string
	untilCommit sync.Map // This is a set of connections.
	commitsLeft atomic.Int32
}

func (w *world) overAWire(s server) *wire {
	w.t.Helper()
	l, host := &wire{}, s.host(w.t)
	l.Proxy = testproxy.New(w.t, host, testproxy.Filter(func(c *testproxy.Conn, chunk []byte, isReply bool) {
		if _, armed := l.untilCommit.Load(c); armed && !isReply && bytes.Contains(bytes.ToUpper(chunk), []byte("COMMIT")) && l.commitsLeft.Add(-1) >= 0 {
			abandon(c)
		}
	}))
	l.dsn = strings.Replace(w.dsn, host, l.Addr, 1)
	l.db = s.connect(w.t, l.dsn)
	w.t.Cleanup(func() { _ = l.db.Close() })
	return l
}

// abandon ends a connection for the server, but leaves its client without an answer, as a failover can.
func abandon(c *testproxy.Conn) {
	c.Mute()
	_ = c.Server.Close()
}

// mute abandons the open connections.
func (l *wire) mute() { l.Each(abandon) }

// muteAtCommit abandons the first n open connections whose client sends COMMIT, which then does not reach the server.
func (l *wire) muteAtCommit(n int32) {
	l.commitsLeft.Store(n)
	l.Each(func(c *testproxy.Conn) { l.untilCommit.Store(c, true) })
}
