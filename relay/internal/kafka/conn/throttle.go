package conn

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// throttle tracks the pauses that brokers impose on a Conn's clients for exceeding a quota.
type throttle struct {
	conn    *Conn
	longest Peak

	mu     sync.Mutex
	until  time.Time
	logged time.Time
}

var _ kgo.HookBrokerThrottle = (*throttle)(nil)

// OnBrokerThrottle is called before the response that carries the pause is delivered.
func (t *throttle) OnBrokerThrottle(meta kgo.BrokerMetadata, pause time.Duration, afterResponse bool) {
	now := time.Now()
	t.longest.Record(pause)
	t.conn.Network.recordThrottle(now, pause)
	t.mu.Lock()
	if end := now.Add(pause); afterResponse && end.After(t.until) {
		t.until = end
	}
	log := now.Sub(t.logged) >= time.Minute
	if log {
		t.logged = now
	}
	t.mu.Unlock()
	c := t.conn
	c.Window.throttled(pause)
	if !c.Hold(1) {
		return
	}
	defer c.Done()
	if c.Options.OnThrottle != nil {
		c.Options.OnThrottle(pause)
	}
	if log {
		c.Log.Warn("throttled by a Kafka quota; continuing at the permitted rate",
			"broker", hostPort(meta.Host, meta.Port), "pause", pause.String(), "client_id", c.Config.ClientID,
			"hint", "to go faster, raise producer_byte_rate or request_percentage for this client, or set compression.type")
	}
}

func (n *Network) recordThrottle(now time.Time, pause time.Duration) {
	n.throttled.Record(pause)
	n.mu.Lock()
	defer n.mu.Unlock()
	if end := now.Add(pause); end.After(n.throttledUntil) {
		n.throttledUntil = end
	}
}

// ThrottledSince reports whether any client's pause extends past a time.
func (n *Network) ThrottledSince(at time.Time) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.throttledUntil.After(at)
}

// after returns how far the latest pause extends past a time.
func (t *throttle) after(at time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(t.until.Sub(at), 0)
}

// ThrottledAfter returns how far the latest pause extends past a time.
func (c *Conn) ThrottledAfter(at time.Time) time.Duration { return c.throttle.after(at) }

// LongestThrottle returns the longest recent pause.
func (c *Conn) LongestThrottle() time.Duration { return c.throttle.longest.Get() }

// AwaitThrottle sits out the current pause. Brokers enforce it per connection, so a flow that moved on to its next client
// would exceed the quota further and earn ever longer pauses inside open transactions.
func (c *Conn) AwaitThrottle(ctx context.Context, stop <-chan struct{}) {
	if pause := c.throttle.after(time.Now()); pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		case <-stop:
		}
	}
}
