package conn

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// probeAfter is how long a response may be outstanding before the brokers are probed.
const probeAfter = time.Second

// probes is the state of a Conn's background connections.
type probes struct {
	mu      sync.Mutex
	next    time.Time
	running map[string]bool // by address
}

// Probe connects to every known address in the background and waits up to request.timeout.ms for each. Delivery gives
// up much sooner, so this is what tells a slow broker, which raises the timeouts, from a dead one, which new clients avoid.
func (c *Conn) Probe() {
	p := &c.probes
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().Before(p.next) {
		return
	}
	p.next = time.Now().Add(2 * c.Stretch(probeAfter))
	for _, addr := range c.Network.addresses() {
		p.running[addr] = p.running[addr] || c.Go(func() {
			c.probeAddress(addr)
			p.mu.Lock()
			defer p.mu.Unlock()
			delete(p.running, addr)
		})
	}
}

func (c *Conn) probeAddress(addr string) {
	client, err := kgo.NewClient(c.ClientOptions(kgo.SeedBrokers(addr), kgo.DisableClientMetrics())...)
	if err != nil {
		return
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), c.Config.RequestTimeout)
	defer cancel()
	done := make(chan error, 1)
	asking.Go(func() {
		req := kmsg.NewPtrMetadataRequest()
		req.Topics = []kmsg.MetadataRequestTopic{}
		resp, err := req.RequestWith(ctx, client.SeedBrokers()[0])
		if err == nil {
			c.Network.learn(resp.Brokers)
		}
		done <- err
	})
	overdue := time.After(probeAfter + c.Network.Delay(1, 2))
	for {
		select {
		case <-c.stop:
			return
		case <-overdue:
			c.Network.markDown(addr)
			c.Network.reseed()
		case err := <-done:
			if err != nil {
				c.Network.markDown(addr)
			}
			c.Network.reseed()
			return
		}
	}
}
