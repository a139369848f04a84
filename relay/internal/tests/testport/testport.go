// Package testport finds ports for the servers that tests start.
package testport

import (
	"net"
	"testing"

	"github.com/stretchr/testify/require"
)

// Reserve returns a local address for a server that the test starts later. An idle connection keeps the kernel
// from giving the port to another test meanwhile. The server can still listen there, because servers set SO_REUSEADDR.
func Reserve(t testing.TB) *net.TCPAddr {
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = listener.Close() }()
	client, err := new(net.Dialer).DialContext(t.Context(), "tcp", listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { _ = client.Close() })
	accepted, err := listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { _ = accepted.Close() })
	return listener.Addr().(*net.TCPAddr)
}
