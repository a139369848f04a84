package kafka

import (
	"context"
	"sync"
	"time"
)

// Timeouts are short so that a dead broker is left behind quickly. They grow, by up to request.timeout.ms, with
// evidence that the cluster is alive but slow. slowMemory is how long such evidence counts.
const slowMemory = 30 * time.Second

// peak is the largest duration recorded recently.
type peak struct {
	mu    sync.Mutex
	value time.Duration
	until time.Time
}

func (p *peak) record(d time.Duration) {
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

func (p *peak) get() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().After(p.until) {
		return 0
	}
	return p.value
}

// stretch adapts a timeout that suits a nearby cluster to the measured one. It allows for a new client, which connects
// to a seed, another broker and a coordinator in turn, and for a request quota, which delays each request by up to a second.
func (s *Sink) stretch(base time.Duration) time.Duration {
	extra := s.network.delay(3, 8) + 4*min(s.throttle.longest.get(), time.Second)
	return base + min(extra.Truncate(250*time.Millisecond), s.cfg.requestTimeout)
}

// stepTimeout is stretch plus what recent steps needed beyond it, as with an overloaded coordinator.
func (s *Sink) stepTimeout(base time.Duration) time.Duration {
	if overrun := s.overrun.get(); overrun > 0 && s.network.allUp() {
		return min(s.stretch(base)+overrun, base+s.cfg.requestTimeout)
	}
	return s.stretch(base)
}

// step bounds a few consecutive requests other than Produce. If they time out although all brokers are up, the next
// step gets longer.
func (s *Sink) step(ctx context.Context, base time.Duration) (context.Context, context.CancelFunc) {
	began, usual, limit := time.Now(), s.stretch(base), s.stepTimeout(base)
	ctx, cancel := context.WithTimeout(ctx, limit)
	overdue := time.AfterFunc(probeAfter, s.probe)
	return ctx, func() {
		cancel()
		overdue.Stop()
		if took := time.Since(began); took >= usual && s.network.allUp() {
			s.overrun.record(2*min(took, limit) - usual)
		}
	}
}

// roundTimeout is how long after began Produce requests of so many bytes may remain unanswered. It changes while
// they wait, as brokers throttle them and probes return.
func (s *Sink) roundTimeout(began time.Time, base time.Duration, bytes int64) time.Duration {
	throttled := min(s.throttle.after(began), s.throttle.longest.get()+s.cfg.requestTimeout)
	return throttled + min(s.stretch(max(base, s.window.transferTime(bytes))), base+s.cfg.requestTimeout)
}

// awaitRound waits for done. It returns false when ctx ends or no time is left.
func (s *Sink) awaitRound(ctx context.Context, done <-chan struct{}, left func() time.Duration) bool {
	for wait := left(); wait > 0; wait = left() {
		select {
		case <-done:
			return true
		case <-ctx.Done():
			return false
		case <-time.After(min(wait, probeAfter)):
		}
		if s.throttle.after(time.Now()) == 0 {
			s.probe() //nolint:contextcheck // outlives the round
		}
	}
	return false
}

// congested reports whether a round that timed out looks slow rather than stuck: all brokers are up, and none has
// been answering it with errors, as one does for a partition without enough replicas.
func (s *Sink) congested(began time.Time) bool {
	return s.network.allUp() && time.Since(time.Unix(0, s.produces.responded.Load())) > time.Since(began)*3/4
}
