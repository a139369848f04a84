//go:build synctests

package sim

import (
	"context"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// link is one process's network.
type link struct {
	w    *world
	name string

	mu    sync.Mutex
	conns map[*simConn]bool
	dead  bool
	died  chan struct{} // closed when dead
	still time.Time     // nothing moves before
}

func newLink(w *world, name string) *link {
	l := &link{w: w, name: name, conns: map[*simConn]bool{}, died: make(chan struct{})}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.links = append(w.links, l)
	return l
}

func refused(address string) error {
	return &net.OpError{Op: "dial", Net: "tcp " + address, Err: os.NewSyscallError("connect", syscall.ECONNREFUSED)}
}

func (l *link) dial(ctx context.Context, network, address string) (net.Conn, error) {
	if err := l.pass(ctx.Done()); err != nil || l.w.isDown(address) {
		return nil, refused(address)
	}
	var takes time.Duration
	if l.w.blackHole.Load() == address {
		takes = time.Hour
	} else if l.w.isSlow() {
		takes = l.w.handshake
	}
	if !sleepOr(takes, ctx.Done()) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: ctx.Err()}
	}
	inner, err := l.w.net.DialContext(ctx, network, address)
	if err != nil {
		return nil, refused(address)
	}
	c := &simConn{Conn: inner, l: l, address: address, closed: make(chan struct{}), givenUp: make(chan struct{}), asked: map[int32]question{}}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.dead {
		_ = inner.Close()
		return nil, refused(address)
	}
	l.conns[c] = true
	return c, nil
}

// pass waits while the process stands still.
func (l *link) pass(done <-chan struct{}) error {
	for {
		l.mu.Lock()
		dead, wait := l.dead, time.Until(l.still)
		l.mu.Unlock()
		switch {
		case dead:
			return net.ErrClosed
		case wait <= 0:
			return nil
		}
		if !sleepOr(wait, done) {
			return net.ErrClosed
		}
	}
}

// sleepOr returns false when done is closed first.
func sleepOr(d time.Duration, done <-chan struct{}) bool {
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-done:
		return false
	}
}

// pause lets the process hear and say nothing for a while.
func (l *link) pause(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.still = time.Now().Add(d)
}

// kill ends every connection; none is made any more.
func (l *link) kill() {
	l.mu.Lock()
	if !l.dead {
		l.dead = true
		close(l.died)
	}
	conns := l.conns
	l.conns = map[*simConn]bool{}
	l.mu.Unlock()
	for c := range conns {
		_ = c.Close()
	}
}

func (l *link) isDead() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.dead
}

// cut ends the connections to a broker.
func (l *link) cut(address string) {
	l.mu.Lock()
	var conns []*simConn
	for c := range l.conns {
		if c.address == address {
			conns = append(conns, c)
		}
	}
	l.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
}
