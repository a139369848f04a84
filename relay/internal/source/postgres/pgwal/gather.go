package pgwal

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
)

const (
	// behindAfter is the delay between a commit and its message from which throughput matters more than latency.
	behindAfter = 250 * time.Millisecond
	gatherPause = 100 * time.Millisecond
	// Each gatherPeriod begins with plainTrial without pauses, as the rate that they must roughly keep.
	gatherPeriod = 10 * time.Second
	plainTrial   = 250 * time.Millisecond
	// A read of less than smallRead that has not filled its buffer has emptied the socket.
	smallRead = 8 << 10
)

// gatheringConn lets data pile up while the stream is behind. The server writes three messages for each small transaction. As
// long as the reader keeps up, each is a packet of its own, and those cost both sides more than decoding does. Once the reader
// lags, TCP joins them.
//
// Where the buffers on the way are small, a pause would stop the server instead. So pauses end if they lower the rate.
type gatheringConn struct {
	net.Conn
	behind *atomic.Bool

	emptied   bool
	periodEnd time.Time
	plainRate float64 // In bytes per second. It is 0 during the trial.
	harmful   bool    // Pauses have proved slower in this period.
	from      time.Time
	bytes     int // They were read since from.
}

// gathering wraps the connection below any TLS, which returns one message per read however many have arrived.
func gathering(dial pgconn.DialFunc, behind *atomic.Bool) pgconn.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &gatheringConn{Conn: conn, behind: behind}, nil
	}
}

func (c *gatheringConn) Read(p []byte) (int, error) {
	if !c.behind.Load() {
		c.periodEnd = time.Time{}
	} else if c.emptied && c.shouldPause(time.Now()) {
		time.Sleep(gatherPause)
	}
	n, err := c.Conn.Read(p)
	c.emptied, c.bytes = n < min(len(p), smallRead), c.bytes+n
	return n, err
}

func (c *gatheringConn) shouldPause(now time.Time) bool {
	switch elapsed := now.Sub(c.from); {
	case now.After(c.periodEnd):
		c.periodEnd, c.plainRate, c.harmful, c.from, c.bytes = now.Add(gatherPeriod), 0, false, now, 0
		return false
	case c.plainRate > 0:
		c.harmful = c.harmful || float64(c.bytes) < 0.8*c.plainRate*elapsed.Seconds()
		return !c.harmful
	case elapsed >= plainTrial:
		c.plainRate, c.from, c.bytes = float64(c.bytes)/elapsed.Seconds(), now, 0
		return true
	}
	return false
}
