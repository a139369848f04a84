package broker

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBroker_StopAndResume(t *testing.T) {
	t.Parallel()
	b, err := Start(t.Context(), Options{})
	require.NoError(t, err)
	defer b.Close()
	dial := func() (net.Conn, error) {
		return (&net.Dialer{Timeout: time.Second}).DialContext(t.Context(), "tcp", b.Addr())
	}
	before := b.Addr()
	conn, err := dial()
	require.NoError(t, err)
	require.Eventually(t, func() bool { // the broker has taken the connection
		b.door.mu.Lock()
		defer b.door.mu.Unlock()
		return len(b.door.conns) == 1
	}, 5*time.Second, time.Millisecond)

	b.Stop()
	b.Stop()
	require.NoError(t, conn.SetReadDeadline(time.Now().Add(5*time.Second)))
	_, err = conn.Read(make([]byte, 1))
	require.Error(t, err, "connections break")
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
	_, err = dial()
	require.Error(t, err, "new ones are refused")
	require.False(t, b.Up())

	require.NoError(t, b.Resume(t.Context()))
	require.NoError(t, b.Resume(t.Context()))
	require.Equal(t, before, b.Addr())
	conn, err = dial()
	require.NoError(t, err)
	require.NoError(t, conn.Close())
}

func TestBroker_PortTaken(t *testing.T) {
	t.Parallel()
	b, err := Start(t.Context(), Options{})
	require.NoError(t, err)
	defer b.Close()
	b.Stop()
	thief, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", b.Addr())
	require.NoError(t, err)
	defer func() { _ = thief.Close() }()
	require.ErrorContains(t, b.Resume(t.Context()), "listen on "+b.Addr())
}
