package postgres

import (
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testproxy"
)

// proxy stands between a store and its server.
type proxy struct {
	*testproxy.Proxy
	url     string
	swallow atomic.Bool
}

func newProxy(t testing.TB, server string) *proxy {
	t.Helper()
	u, err := url.Parse(server)
	require.NoError(t, err)
	p := &proxy{}
	p.Proxy = testproxy.New(t, u.Host, testproxy.Filter(func(c *testproxy.Conn, _ []byte, isReply bool) {
		if isReply && p.swallow.Load() {
			c.Cut()
		}
	}))
	u.Host = p.Addr
	p.url = u.String()
	return p
}

// swallowReplies ends each connection at the server's next answer, without handing it on.
func (p *proxy) swallowReplies() { p.swallow.Store(true) }

// silence keeps the connections open that there are, and their client hears nothing more. New ones work.
func (p *proxy) silence() { p.Each((*testproxy.Conn).Mute) }

// heal ends all connections and lets new ones work.
func (p *proxy) heal() {
	p.swallow.Store(false)
	p.Cut()
}
