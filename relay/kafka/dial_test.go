package kafka

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A broker that refuses at once is told of after a pause: what the client library repeats without one, like the session
// of a member whose lanes' offsets cannot be read, would else keep a core busy until the broker is back.
func TestDial_RefusalsAreSpaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Sink{network: newNetwork(nil), cfg: parsed(t, properties("a:1", "retry.backoff.ms", "100")), opts: Options{
			Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED },
		}}
		began := time.Now()
		for range 10 {
			_, err := s.dial(t.Context(), "tcp", "a:1")
			require.ErrorIs(t, err, syscall.ECONNREFUSED)
		}
		require.GreaterOrEqual(t, time.Since(began), 800*time.Millisecond)

		ended, end := context.WithCancel(t.Context())
		end()
		began = time.Now()
		_, err := s.dial(ended, "tcp", "a:1")
		require.ErrorIs(t, err, syscall.ECONNREFUSED)
		require.Zero(t, time.Since(began), "nobody waits any more")
	})
}

// A broker that did not answer is waited for only shortly the next time, so that what may ask any broker soon has another;
// after a while it has its whole time again.
func TestDial_SilentBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Sink{network: newNetwork(nil), cfg: parsed(t, properties("a:1", "socket.connection.setup.timeout.ms", "5000")), opts: Options{
			Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			},
		}}
		takes := func(ctx context.Context, address string) time.Duration {
			began := time.Now()
			_, err := s.dial(ctx, "tcp", address)
			require.Error(t, err)
			return time.Since(began)
		}
		impatient, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		require.Equal(t, 2*time.Second, takes(impatient, "a:1"))
		require.Equal(t, time.Second, takes(t.Context(), "a:1"))
		require.Equal(t, 5*time.Second, takes(t.Context(), "b:1"), "another broker")
		time.Sleep(silentFor)
		require.Equal(t, 5*time.Second, takes(t.Context(), "a:1"))
	})
}
