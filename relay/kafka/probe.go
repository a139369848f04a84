package kafka

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeAfter is how long a response may be outstanding before the brokers are probed.
const probeAfter = time.Second

// probes is the state of a sink's background connections.
type probes struct {
	mu      sync.Mutex
	next    time.Time
	running map[string]bool // by address
}

// probe connects to every known address in the background and waits up to request.timeout.ms for each. Delivery gives
// up much sooner, so this is what tells a slow broker, which raises the timeouts, from a dead one, which new clients avoid.
func (s *Sink) probe() {
	p := &s.probes
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().Before(p.next) {
		return
	}
	p.next = time.Now().Add(2 * s.stretch(probeAfter))
	for _, addr := range s.network.addresses() {
		if p.running[addr] || !s.begin() {
			continue
		}
		p.running[addr] = true
		go func() {
			defer s.calls.Done()
			s.probeAddress(addr)
			p.mu.Lock()
			defer p.mu.Unlock()
			delete(p.running, addr)
		}()
	}
}

func (s *Sink) probeAddress(addr string) {
	c, err := kgo.NewClient(append(s.clientOptions(), kgo.SeedBrokers(addr), kgo.DisableClientMetrics())...)
	if err != nil {
		return
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	defer c.Close()
	ctx, cancel := context.WithTimeout(context.Background(), s.cfg.requestTimeout)
	defer cancel()
	done := make(chan error, 1)
	asking.Go(func() {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{}
		resp, err := req.RequestWith(ctx, c.SeedBrokers()[0])
		if err == nil {
			s.network.learn(resp.Brokers)
		}
		done <- err
	})
	overdue := time.After(probeAfter + s.network.delay(1, 2))
	for {
		select {
		case <-s.stop:
			return
		case <-overdue:
			s.network.markDown(addr)
			s.network.reseed()
		case err := <-done:
			if err != nil {
				s.network.markDown(addr)
			}
			s.network.reseed()
			return
		}
	}
}
