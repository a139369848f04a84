package kafka

import (
	"context"
	"net"
	"sync"
	"time"
)

const (
	// silentDial is how long a broker that did not answer lately is waited for. A client that is made anew asks any broker,
	// so one that is silent would take each of them longer than a take-over waits for an answer.
	silentDial = time.Second
	// silentFor is how long that is believed. Then a broker has its whole time again: it may be far away and just slow.
	silentFor = 30 * time.Second
)

// silent knows the brokers that did not answer lately, for all clients of a sink.
type silent struct {
	mu    sync.Mutex
	since map[string]time.Time // by address
}

// limit is how long a connection to a broker may take.
func (s *silent) limit(address string, usual time.Duration) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if since, known := s.since[address]; known && time.Since(since) < silentFor {
		return min(usual, silentDial)
	}
	delete(s.since, address)
	return usual
}

func (s *silent) note(address string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.since == nil {
		s.since = map[string]time.Time{}
	}
	s.since[address] = time.Now()
}

// dial connects, with TLS if the protocol says so, within socket.connection.setup.timeout.ms. A broker that refuses at
// once is told of after the pause of retry.backoff.ms: the client library begins a member's session anew without one
// when the lanes' offsets cannot be read, and would keep a core busy until the broker is back.
func (s *Sink) dial(ctx context.Context, network, address string) (net.Conn, error) {
	limit, began := s.silent.limit(address, s.cfg.dialTimeout), time.Now()
	limit = min(s.stretch(limit), s.cfg.dialTimeout)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	conn, err := s.connect(ctx, network, address)
	if err != nil {
		if limit == s.cfg.dialTimeout && time.Since(began) >= silentDial {
			s.silent.note(address)
		}
		_ = rest(ctx, s.cfg.backoff(1))
		return nil, err
	}
	conn = s.produces.extend(conn)
	if !s.cfg.usesTLS() {
		return conn, nil
	}
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	secured, err := s.cfg.credentials().tls.handshake(ctx, conn, host)
	if err != nil {
		_ = conn.Close()
		return nil, err
	}
	return secured, nil
}

// connect makes the bare connection.
func (s *Sink) connect(ctx context.Context, network, address string) (net.Conn, error) {
	if s.opts.Dial != nil {
		return s.opts.Dial(ctx, network, address)
	}
	conn, err := (&net.Dialer{}).DialContext(ctx, network, address)
	if err != nil {
		return nil, err
	}
	if tcp, ok := conn.(*net.TCPConn); ok {
		if s.cfg.sendBuffer > 0 {
			_ = tcp.SetWriteBuffer(s.cfg.sendBuffer)
		}
		if s.cfg.receiveBuffer > 0 {
			_ = tcp.SetReadBuffer(s.cfg.receiveBuffer)
		}
	}
	return conn, nil
}
