package conn

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// produceWatch observes the outcome of Produce requests, which the client library retries without reporting.
type produceWatch struct {
	network   *Network
	responded atomic.Int64 // the last response, in Unix nanoseconds
	extra     Peak         // for retries of a large request that timed out
}

var _ kgo.HookBrokerE2E = (*produceWatch)(nil)

// OnBrokerE2E implements kgo.HookBrokerE2E.
func (p *produceWatch) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, e kgo.BrokerE2E) {
	large := e.BytesWritten >= initialWindow || e.WriteErr != nil // a write blocks only on a full socket buffer
	switch {
	case kmsg.Key(key) != kmsg.Produce:
	case e.Err() == nil:
		p.responded.Store(time.Now().UnixNano())
	case large && isTimeout(e.Err()) && p.network.AllUp():
		p.extra.Record(min(2*e.DurationE2E(), 10*time.Minute))
	}
}

// extend gives a new connection later deadlines after such a timeout. An idempotent producer cannot split or withdraw
// what it has sent, so a request built before the bandwidth dropped would otherwise time out forever.
func (p *produceWatch) extend(conn net.Conn) net.Conn {
	if p.extra.Get() == 0 {
		return conn
	}
	return &extendedConn{conn, &p.extra}
}

type extendedConn struct {
	net.Conn
	extra *Peak
}

func (c *extendedConn) SetReadDeadline(t time.Time) error { return c.Conn.SetReadDeadline(c.later(t)) }
func (c *extendedConn) SetWriteDeadline(t time.Time) error {
	return c.Conn.SetWriteDeadline(c.later(t))
}

// later keeps a deadline that has passed, which is how requests are canceled.
func (c *extendedConn) later(t time.Time) time.Time {
	if t.After(time.Now()) {
		return t.Add(c.extra.Get())
	}
	return t
}
