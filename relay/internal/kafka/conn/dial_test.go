package conn

import (
	"context"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// The library restarts some sessions without a pause, and would keep a core busy until the broker is back.
func TestDial_RefusalsAreSpaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := offline(t, kafkatest.Properties("a:1", "retry.backoff.ms", "100"), Options{
			Dial: func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED },
		})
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
		require.Zero(t, time.Since(began), "a canceled dial does not pause")
	})
}

// A request that any broker can answer then moves on sooner. The full timeout returns after a while.
func TestDial_ShortensTheTimeoutAfterAHang(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := offline(t, kafkatest.Properties("a:1", "socket.connection.setup.timeout.ms", "5000"), Options{
			Dial: func(ctx context.Context, _, _ string) (net.Conn, error) {
				<-ctx.Done()
				return nil, ctx.Err()
			},
		})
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
		time.Sleep(shortDialFor)
		require.Equal(t, 5*time.Second, takes(t.Context(), "a:1"))
	})
}

// offline returns a Conn without clients, which starts no goroutine.
func offline(t *testing.T, props map[string]string, o Options) *Conn {
	cfg, problems, _ := settings.Parse(props)
	require.Empty(t, problems)
	return &Conn{Config: cfg, Options: o, Network: NewNetwork(nil)}
}
