// Package testproxy puts a faulty link between a client and a server that other tests may be using.
package testproxy

import (
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// Proxy forwards TCP connections until its test ends.
type Proxy struct {
	Addr string // Clients connect here.

	listener net.Listener
	mu       sync.Mutex
	target   string
	down     bool
	conns    map[*Conn]struct{}
}

// New starts a proxy to target. carry moves the bytes of one connection, which is cut when it returns.
func New(t testing.TB, target string, carry func(*Conn)) *Proxy {
	t.Helper()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	p := &Proxy{Addr: listener.Addr().String(), listener: listener, target: target, conns: map[*Conn]struct{}{}}
	var running sync.WaitGroup
	t.Cleanup(func() {
		p.Close()
		running.Wait()
	})
	running.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			running.Go(func() { p.serve(client.(*net.TCPConn), carry) })
		}
	})
	return p
}

func (p *Proxy) serve(client *net.TCPConn, carry func(*Conn)) {
	c := p.connect(client)
	if c == nil {
		_ = client.SetLinger(0) // The client sees an error at once.
		_ = client.Close()
		return
	}
	carry(c)
	c.Cut()
	p.locked(func() { delete(p.conns, c) })
}

// connect returns nil if the link or the server is down.
func (p *Proxy) connect(client net.Conn) (c *Conn) {
	var target string
	var down bool
	if p.locked(func() { target, down = p.target, p.down }); down {
		return nil
	}
	server, err := (&net.Dialer{Timeout: 5 * time.Second}).Dial("tcp", target)
	if err != nil {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.down {
		_ = server.Close()
		return nil
	}
	c = &Conn{Client: client, Server: server, Gone: make(chan struct{})}
	p.conns[c] = struct{}{}
	return c
}

func (p *Proxy) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// Each calls f for every open connection.
func (p *Proxy) Each(f func(*Conn)) {
	p.locked(func() {
		for c := range p.conns {
			f(c)
		}
	})
}

// Cut ends the open connections. New ones work.
func (p *Proxy) Cut() { p.Each((*Conn).Cut) }

// Down ends the open connections, and resets new ones until Up.
func (p *Proxy) Down() {
	p.locked(func() { p.down = true })
	p.Cut()
}

// Up ends the outage that Down began.
func (p *Proxy) Up() { p.locked(func() { p.down = false }) }

// Close is Down for good, with nothing left that listens at the address.
func (p *Proxy) Close() {
	_ = p.listener.Close()
	p.Down()
}

// Redirect sends new connections to another server.
func (p *Proxy) Redirect(target string) { p.locked(func() { p.target = target }) }

// Conn is one connection through a proxy.
type Conn struct {
	Client, Server net.Conn
	Gone           chan struct{} // This is closed when the connection is cut.

	once  sync.Once
	muted atomic.Bool
}

// Cut closes both ends.
func (c *Conn) Cut() {
	c.once.Do(func() {
		close(c.Gone)
		_, _ = c.Client.Close(), c.Server.Close()
	})
}

// Mute makes Filter hide everything from the client from now on, even that the server has gone.
func (c *Conn) Mute() { c.muted.Store(true) }

// Filter returns a carry function that calls see, unless it is nil, before it forwards a chunk. To stop the chunk, see
// can cut or mute the connection.
func Filter(see func(c *Conn, chunk []byte, isReply bool)) func(*Conn) {
	return func(c *Conn) {
		var replies sync.WaitGroup
		replies.Go(func() {
			if c.copy(c.Client, c.Server, see); !c.muted.Load() {
				c.Cut()
			}
		})
		c.copy(c.Server, c.Client, see)
		c.Cut()
		replies.Wait()
	}
}

func (c *Conn) copy(to, from net.Conn, see func(*Conn, []byte, bool)) {
	chunk, isReply := make([]byte, 64<<10), from == c.Server
	for {
		n, err := from.Read(chunk)
		if err != nil {
			return
		}
		if see != nil {
			see(c, chunk[:n], isReply)
		}
		if isReply && c.muted.Load() {
			continue
		}
		if _, err := to.Write(chunk[:n]); err != nil && !c.muted.Load() {
			return
		}
	}
}
