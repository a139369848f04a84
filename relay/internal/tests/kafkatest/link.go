package kafkatest

import (
	"context"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
)

// Link is a network that can refuse connections or stop carrying data.
type Link struct {
	// Connect opens the connections. It may be replaced before the first Dial.
	Connect func(ctx context.Context, network, address string) (net.Conn, error)

	mu    sync.Mutex
	state LinkState
	free  chan struct{} // closed unless the Link is a black hole
	only  string        // the address that state applies to; empty for all
	conns []*linked

	refused atomic.Int64
}

// LinkState is the condition of a Link.
type LinkState int

// The states of a Link.
const (
	LinkUp   LinkState = iota
	LinkCut            // Connections are closed, and new ones are refused.
	LinkHole           // Connections stay open, but carry no data.
)

// NewLink returns a Link that is up.
func NewLink() *Link {
	l := &Link{Connect: (&net.Dialer{}).DialContext, free: make(chan struct{})}
	close(l.free)
	return l
}

// Set changes the state for one address, or for all if only is empty.
func (l *Link) Set(state LinkState, only string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.state == LinkHole && state != LinkHole {
		close(l.free)
	}
	if l.state != LinkHole && state == LinkHole {
		l.free = make(chan struct{})
	}
	l.state, l.only = state, only
	if state == LinkCut {
		for _, c := range l.conns {
			if only == "" || c.address == only {
				_ = c.Conn.Close()
			}
		}
	}
}

// Dial is the dialer for a client on the Link.
func (l *Link) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	l.mu.Lock()
	hit := l.only == "" || l.only == address
	state := l.state
	l.mu.Unlock()
	if hit && state == LinkCut {
		l.refused.Add(1)
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
	}
	if hit && state == LinkHole {
		<-ctx.Done()
		return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
	}
	conn, err := l.Connect(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := &linked{Conn: conn, link: l, address: address, closed: make(chan struct{})}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns = slices.DeleteFunc(l.conns, (*linked).isClosed)
	l.conns = append(l.conns, c)
	return c, nil
}

// linked is a connection over a link.
type linked struct {
	net.Conn
	link    *Link
	address string
	once    sync.Once
	closed  chan struct{}
}

// pass blocks while the Link is a black hole.
func (c *linked) pass() {
	c.link.mu.Lock()
	free, hit := c.link.free, c.link.only == "" || c.link.only == c.address
	c.link.mu.Unlock()
	if !hit {
		return
	}
	select {
	case <-free:
	case <-c.closed:
	}
}

func (c *linked) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.pass()
	return n, err
}

func (c *linked) Write(b []byte) (int, error) {
	c.pass()
	return c.Conn.Write(b)
}

func (c *linked) Close() error {
	c.once.Do(func() { close(c.closed) })
	return c.Conn.Close()
}

func (c *linked) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

// Refused counts the connections that were refused.
func (l *Link) Refused() int64 { return l.refused.Load() }
