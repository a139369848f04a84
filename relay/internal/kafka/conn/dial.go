package conn

import (
	"context"
	"net"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/task"
)

const (
	// shortDial is the timeout for a broker to which a recent dial hung. A new client asks any broker, so the full
	// timeout would make each new client miss the deadline of a takeover.
	shortDial = time.Second
	// shortDialFor is how long that applies. The broker then gets the full timeout again, since it may only be far away.
	shortDialFor = 30 * time.Second
)

// slowDials holds the brokers to which a recent dial hung.
type slowDials struct {
	mu    sync.Mutex
	since map[string]time.Time // by address
}

func (s *slowDials) timeout(address string, usual time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since, known := s.since[address]; known && time.Since(since) < shortDialFor {
		return min(usual, shortDial)
	}
	delete(s.since, address)
	return usual
}

func (s *slowDials) add(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since == nil {
		s.since = map[string]time.Time{}
	}
	s.since[address] = time.Now()
}

// dial connects within socket.connection.setup.timeout.ms, including the TLS handshake. It reports a failure only after
// retry.backoff.ms, because the library restarts a group session without a pause when it cannot fetch the offsets, and
// would keep a core busy until the broker is back.
func (c *Conn) dial(ctx context.Context, network, address string) (net.Conn, error) {
	usual, began := c.Config.DialTimeout, time.Now()
	timeout := min(c.Stretch(c.slowDials.timeout(address, usual)), usual)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	conn, err := c.connect(ctx, network, address)
	if err != nil {
		if timeout == usual && time.Since(began) >= shortDial {
			c.slowDials.add(address)
		}
		task.Sleep(ctx, c.Config.Backoff(1))
		return nil, err
	}
	conn = c.produces.extend(conn)
	if !c.Config.UsesTLS() {
		return conn, nil
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	secured, err := c.Config.Handshake(ctx, conn, host)
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}

// connect opens the TCP connection.
func (c *Conn) connect(ctx context.Context, network, address string) (net.Conn, error) {
	if c.Options.Dial != nil {
		return c.Options.Dial(ctx, network, address)
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		if c.Config.SendBuffer > 0 {
			_ = tcp.SetWriteBuffer(c.Config.SendBuffer)
		}
		if c.Config.ReceiveBuffer > 0 {
			_ = tcp.SetReadBuffer(c.Config.ReceiveBuffer)
		}
	}
	return conn, nil
}
