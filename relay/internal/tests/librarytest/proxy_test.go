package librarytest

import (
	"sync/atomic"
	"testing"

	"github.com/postrider/postrider/relay/internal/tests/testproxy"
)

// proxy stands between a client and its server and can cut the next reply: the server has done what
// it was asked, and the client learns only that the connection is gone. It counts round trips: how often
// the client spoke after it had heard an answer, with one connection through it.
type proxy struct {
	addr  string
	cut   atomic.Bool
	asked atomic.Bool // the client has spoken since the server's last answer
	trips atomic.Int64
}

func newProxy(t *testing.T, server string) *proxy {
	t.Helper()
	p := &proxy{}
	p.addr = testproxy.New(t, server, testproxy.Filter(func(c *testproxy.Conn, _ []byte, isReply bool) {
		switch {
		case isReply && p.cut.CompareAndSwap(true, false):
			c.Cut()
		case isReply:
			p.asked.Store(false)
		case p.asked.CompareAndSwap(false, true):
			p.trips.Add(1)
		}
	})).Addr
	return p
}
