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
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	accepted, err := listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { accepted.Close() })
	return listener.Addr().(*net.TCPAddr)
}
