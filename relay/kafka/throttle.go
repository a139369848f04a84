package kafka

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// throttle tracks the pauses that brokers impose on a sink's clients for exceeding a quota.
type throttle struct {
	s       *Sink
	longest peak

	mu     sync.Mutex
	until  time.Time
	logged time.Time
}

var _ kgo.HookBrokerThrottle = (*throttle)(nil)

// OnBrokerThrottle is called before the response that carries the pause is delivered.
func (t *throttle) OnBrokerThrottle(meta kgo.BrokerMetadata, pause time.Duration, afterResponse bool) {
	now := time.Now()
	t.longest.record(pause)
	t.mu.Lock()
	if end := now.Add(pause); afterResponse && end.After(t.until) {
		t.until = end
	}
	log := now.Sub(t.logged) >= time.Minute
	if log {
		t.logged = now
	}
	t.mu.Unlock()
	s := t.s
	s.window.throttled(pause)
	if !s.begin() {
		return
	}
	defer s.calls.Done()
	if s.opts.OnThrottle != nil {
		s.opts.OnThrottle(pause)
	}
	if log {
		s.opts.Logger.Warn("throttled by a Kafka quota; continuing at the permitted rate",
			"broker", hostPort(meta.Host, meta.Port), "pause", pause.String(), "client_id", s.cfg.ClientID,
			"hint", "to go faster, raise producer_byte_rate or request_percentage for this client, or set compression.type")
	}
}

// after returns how far the latest pause extends past a time.
func (t *throttle) after(at time.Time) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return max(t.until.Sub(at), 0)
}

// wait sits out the current pause. Brokers enforce it per connection, so a flow that moved on to its next client
// would exceed the quota further and earn ever longer pauses inside open transactions.
func (t *throttle) wait(ctx context.Context, stop <-chan struct{}) {
	if pause := t.after(time.Now()); pause > 0 {
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		case <-stop:
		}
	}
}
