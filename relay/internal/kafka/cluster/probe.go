package cluster

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/task"
)

const (
	probeInterval = 5 * time.Second
	probeTimeout  = 10 * time.Second
)

// Gauge is *metrics.Metrics.
type Gauge interface{ SetKafkaUp(bool) }

// Probe keeps a gauge current until ctx ends. The producers cannot tell, because an idle or standby relay sends nothing.
// Outboxes that pass the same key share one client.
func (a *Access) Probe(ctx context.Context, key string, gauge Gauge, log *slog.Logger) {
	p, release, _ := share.Get(a.Shared, key, func() (*probe, func(), error) {
		p := &probe{gauges: map[Gauge]bool{}}
		return p, task.Background(context.WithoutCancel(ctx), func(ctx context.Context) {
			if err := a.WithClient(ctx, func(client *kgo.Client) error { p.run(ctx, client); return nil }, kgo.DisableClientMetrics()); err != nil {
				log.Warn("cannot probe Kafka; outbox_kafka_up stays 0", "error", err)
			}
		}), nil
	})
	defer release()
	p.update(func() { p.gauges[gauge] = true })
	<-ctx.Done()
	p.update(func() { delete(p.gauges, gauge) })
}

// probe serves all outboxes with the same Kafka settings.
type probe struct {
	mu     sync.Mutex
	up     bool
	gauges map[Gauge]bool
}

func (p *probe) run(ctx context.Context, client *kgo.Client) {
	var pings sync.WaitGroup
	answers := func() bool { return PingAny(ctx, client.DiscoveredBrokers(), &pings) == nil }
	for {
		up := answers() || discoverBrokers(ctx, client) && answers()
		if pings.Wait(); ctx.Err() != nil {
			return
		}
		p.update(func() { p.up = up })
		task.Sleep(ctx, probeInterval)
	}
}

// update makes a change and publishes the result.
func (p *probe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	for m := range p.gauges {
		m.SetKafkaUp(p.up)
	}
}

func discoverBrokers(ctx context.Context, client *kgo.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	request := kmsg.NewPtrMetadataRequest()
	request.Topics = []kmsg.MetadataRequestTopic{} // nil would list every topic
	_, err := request.RequestWith(ctx, client)
	return err == nil
}

// PingAny asks the brokers in parallel, so that a silent one does not use up the timeout. It returns at the first answer.
// The other requests go on in pings, because canceling one would close its connection.
func PingAny(ctx context.Context, brokers []*kgo.Broker, pings *sync.WaitGroup) error {
	results := make(chan error, len(brokers))
	for _, broker := range brokers {
		pings.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, probeTimeout)
			defer cancel()
			_, err := broker.Request(ctx, kmsg.NewPtrApiVersionsRequest())
			results <- err
		})
	}
	err := errors.New("no broker is known")
	for n := 0; n < len(brokers) && err != nil; n++ {
		err = <-results
	}
	return err
}
