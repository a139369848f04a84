package conn

import (
	"context"
	"sync"
	"time"
)

// Timeouts are short so that a dead broker is left behind quickly. They grow, by up to request.timeout.ms, with
// evidence that the cluster is alive but slow. slowMemory is how long such evidence counts.
const slowMemory = 30 * time.Second

// Peak is the largest duration recorded recently.
type Peak struct {
	mu    sync.Mutex
	value time.Duration
	until time.Time
}

// Record counts d for slowMemory, unless it is far below the present peak.
func (p *Peak) Record(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	if now.After(p.until) {
		p.value = 0
	}
	if d >= p.value/2 {
		p.value, p.until = max(p.value, d), now.Add(d+slowMemory)
	}
}

// Get returns 0 once the peak has expired.
func (p *Peak) Get() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().After(p.until) {
		return 0
	}
	return p.value
}

// Stretch adapts a timeout that suits a nearby cluster to the measured one. It allows for a new client, which connects
// to a seed, another broker and a coordinator in turn, and for a request quota, which delays each request by up to a second.
func (c *Conn) Stretch(base time.Duration) time.Duration {
	extra := c.Network.Delay(3, 8) + 4*min(c.Network.throttled.Get(), time.Second)
	return base + min(extra.Truncate(250*time.Millisecond), c.Config.RequestTimeout)
}

// StepTimeout is Stretch plus what recent steps needed beyond it, as with an overloaded coordinator.
func (c *Conn) StepTimeout(base time.Duration) time.Duration {
	if overrun := c.overrun.Get(); overrun > 0 && c.Network.AllUp() {
		return min(c.Stretch(base)+overrun, base+c.Config.RequestTimeout)
	}
	return c.Stretch(base)
}

// Step bounds a few consecutive requests other than Produce. If they time out although all brokers are up, the next
// step gets longer.
func (c *Conn) Step(ctx context.Context, base time.Duration) (context.Context, context.CancelFunc) {
	began, usual, limit := time.Now(), c.Stretch(base), c.StepTimeout(base)
	ctx, cancel := context.WithTimeout(ctx, limit)
	overdue := time.AfterFunc(probeAfter, c.Probe)
	return ctx, func() {
		cancel()
		overdue.Stop()
		if took := time.Since(began); took >= usual && c.Network.AllUp() {
			c.overrun.Record(2*min(took, limit) - usual)
		}
	}
}

// RoundTimeout is how long after began Produce requests of so many bytes may remain unanswered. It changes while
// they wait, as brokers throttle them and probes return.
func (c *Conn) RoundTimeout(began time.Time, base time.Duration, bytes int64) time.Duration {
	throttled := min(c.throttle.after(began), c.throttle.longest.Get()+c.Config.RequestTimeout)
	return throttled + min(c.Stretch(max(base, c.Window.TransferTime(bytes))), base+c.Config.RequestTimeout)
}

// AwaitRound waits for done. It returns false when ctx ends or no time is left.
func (c *Conn) AwaitRound(ctx context.Context, done <-chan struct{}, left func() time.Duration) bool {
	for wait := left(); wait > 0; wait = left() {
		select {
		case <-done:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(min(wait, probeAfter)):
		}
		if c.throttle.after(time.Now()) == 0 {
			c.Probe()
		}
	}
	return false
}

// Congested reports whether a round that timed out looks slow rather than stuck: all brokers are up, and none has
// been answering it with errors, as one does for a partition without enough replicas.
func (c *Conn) Congested(began time.Time) bool {
	return c.Network.AllUp() && time.Since(time.Unix(0, c.produces.responded.Load())) > time.Since(began)*3/4
}
