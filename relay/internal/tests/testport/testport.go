// Package testport finds ports for the servers that tests start.
package testport

import (
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Reserve returns a local address for a server that the test starts later. An idle connection keeps the kernel
// from giving the port to another test meanwhile. The server can still listen there, because servers set SO_REUSEADDR.
func Reserve(t testing.TB) *net.TCPAddr {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer stopListening(t, listener)
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	accepted, err := listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = accepted.Close() })
	return listener.Addr().(*net.TCPAddr)
}

// stopListening waits until the port refuses connections. A process that another test has just forked holds a copy of the
// listener until its exec, and would pass for the server.
func stopListening(t testing.TB, listener net.Listener) {
	require.NoError(t, listener.Close())
	for {
		conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
		if err != nil {
			return
		}
		_ = conn.Close()
		time.Sleep(time.Millisecond)
	}
}
