package kafkatest

import (
	"context"
	"errors"
	"net"
	"sync"
)

// Route is a network that can silently drop what is written, as after a lost route. Unlike a Link, it never blocks the writer.
type Route struct {
	mu    sync.Mutex
	empty bool
	conns []*routeConn
}

type routeConn struct {
	net.Conn
	s *Route
}

// Dial is the dialer for a client on the Route.
func (s *Route) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.empty {
		return nil, errors.New("no route")
	}
	c, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	sc := &routeConn{c, s}
	s.conns = append(s.conns, sc)
	return sc, nil
}

// Drop starts or stops the dropping. Stopping closes the connections, because their streams have gaps.
func (s *Route) Drop(yes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.empty = yes; yes {
		return
	}
	for _, c := range s.conns {
		_ = c.Close()
	}
	s.conns = nil
}

func (c *routeConn) Write(b []byte) (int, error) {
	c.s.mu.Lock()
	empty := c.s.empty
	c.s.mu.Unlock()
	if empty {
		return len(b), nil
	}
	return c.Conn.Write(b)
}
