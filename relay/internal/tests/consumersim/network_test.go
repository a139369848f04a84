//go:build synctests

package consumersim

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"
)

var errRefused = errors.New("dial: connection refused")

// link is one process's network.
type link struct {
	w    *world
	mu   sync.Mutex
	dead bool
	open map[*conn]bool
}

func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	l.mu.Lock()
	dead := l.dead
	l.mu.Unlock()
	if dead {
		return nil, errRefused
	}
	inner, err := l.w.net.DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	c := newConn(l, inner)
	l.mu.Lock()
	dead = l.dead
	l.open[c] = !dead
	l.mu.Unlock()
	if dead {
		_ = c.Close()
		return nil, errRefused
	}
	return c, nil
}

// kill takes the process off the network; nobody is told.
func (l *link) kill() {
	l.mu.Lock()
	l.dead = true
	open := l.open
	l.open = map[*conn]bool{}
	l.mu.Unlock()
	for c := range open {
		_ = c.Close()
	}
}

// conn is a client's end of a connection. Closed, it lingers at the broker's, which goes on to answer into
// the void for a while, as after a cable was pulled.
type conn struct {
	net.Conn
	l      *link
	once   sync.Once
	closed chan struct{}
	in     chan []byte // what the broker says
	rest   []byte      // of it

	mu       sync.Mutex
	deadline time.Time
}

// linger is longer than any session and any rebalance: the in-process broker forgets the session timeout of a member
// whose JoinGroup it cannot answer, which a broker does not.
const linger = 3 * time.Minute

func newConn(l *link, inner net.Conn) *conn {
	c := &conn{Conn: inner, l: l, closed: make(chan struct{}), in: make(chan []byte)}
	l.w.lingering.Go(c.pump)
	return c
}

// pump reads what the broker says as long as it says something, heard or not.
func (c *conn) pump() {
	defer close(c.in)
	for buffer := make([]byte, 32<<10); ; {
		n, err := c.Conn.Read(buffer)
		if n > 0 {
			select {
			case c.in <- bytes.Clone(buffer[:n]):
			case <-c.closed:
			}
		}
		if err != nil {
			return
		}
	}
}

func (c *conn) Close() error {
	c.once.Do(func() {
		close(c.closed)
		c.l.mu.Lock()
		delete(c.l.open, c)
		c.l.mu.Unlock()
		time.AfterFunc(linger, func() { _ = c.Conn.Close() })
	})
	return nil
}

func (c *conn) SetDeadline(t time.Time) error    { return c.SetReadDeadline(t) }
func (c *conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) SetReadDeadline(t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deadline = t
	return nil
}

func (c *conn) Read(b []byte) (int, error) {
	c.mu.Lock()
	deadline := c.deadline
	c.mu.Unlock()
	var over <-chan time.Time
	if !deadline.IsZero() {
		timer := time.NewTimer(time.Until(deadline))
		defer timer.Stop()
		over = timer.C
	}
	for len(c.rest) == 0 {
		select {
		case <-c.closed:
			return 0, net.ErrClosed
		case <-over:
			return 0, os.ErrDeadlineExceeded
		case said, more := <-c.in:
			if !more {
				return 0, io.EOF
			}
			c.rest = said
		}
	}
	n := copy(b, c.rest)
	c.rest = c.rest[n:]
	return n, nil
}

// Write is called by the client library with one whole request.
func (c *conn) Write(b []byte) (int, error) {
	fate := c.l.w.fate()
	if fate.wait > 0 && !sleepOr(fate.wait, c.closed) {
		return 0, net.ErrClosed
	}
	if c.isClosed() || fate.request {
		_ = c.Close()
		return 0, net.ErrClosed
	}
	n, err := c.Conn.Write(b)
	if fate.answer {
		_ = c.Close()
	}
	return n, err
}

func (c *conn) isClosed() bool {
	select {
	case <-c.closed:
		return true
	default:
		return false
	}
}

func sleepOr(d time.Duration, done <-chan struct{}) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-done:
		return false
	}
}
