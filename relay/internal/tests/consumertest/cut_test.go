package consumertest

import (
	"bytes"
	"context"
	"database/sql"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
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
					wire.cut()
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
					wire.cut()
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
	db    *sql.DB
	dsn   string
	mu    sync.Mutex
	links map[net.Conn]struct{}

	upstream, muted, untilCommit sync.Map // sets of connections to the server
}

func (w *world) overAWire(s server) *wire {
	w.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(w.t, err)
	l := &wire{links: map[net.Conn]struct{}{}}
	host := s.host(w.t)
	l.dsn = strings.Replace(w.dsn, host, listener.Addr().String(), 1)
	l.db = s.connect(w.t, l.dsn)
	var all sync.WaitGroup
	w.t.Cleanup(func() {
		_, _ = l.db.Close(), listener.Close()
		l.cut()
		all.Wait()
	})
	all.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", host)
			if err != nil {
				_ = client.Close()
				continue
			}
			l.add(client, server)
			l.upstream.Store(server, true)
			carry := func(to, from net.Conn) {
				_, _ = io.Copy(commitTrap{to, l}, from)
				if _, muted := l.muted.Load(server); !muted {
					_, _ = to.Close(), from.Close()
				} else if from == client {
					_, _ = io.Copy(io.Discard, client)
				}
			}
			all.Go(func() { carry(server, client) })
			all.Go(func() { carry(client, server) })
		}
	})
	return l
}

func (l *wire) add(conns ...net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range conns {
		l.links[c] = struct{}{}
	}
}

// cut ends every connection.
func (l *wire) cut() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.links {
		if err := c.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			continue
		}
		delete(l.links, c)
	}
}

// mute ends the open connections for the server, but leaves their clients without an answer, as a failover can.
func (l *wire) mute() {
	for server := range l.upstream.Range {
		l.muteOne(server.(net.Conn))
	}
}

func (l *wire) muteOne(server net.Conn) {
	l.muted.Store(server, true)
	_ = server.Close()
}

// muteAtCommit mutes each open connection when its client sends COMMIT, which then does not reach the server.
func (l *wire) muteAtCommit() {
	for server := range l.upstream.Range {
		l.untilCommit.Store(server, true)
	}
}

type commitTrap struct {
	to   net.Conn
	wire *wire
}

func (c commitTrap) Write(p []byte) (int, error) {
	if _, armed := c.wire.untilCommit.Load(c.to); armed && bytes.Contains(bytes.ToUpper(p), []byte("COMMIT")) {
		c.wire.muteOne(c.to)
	}
	return c.to.Write(p)
}
