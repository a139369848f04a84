package app

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/internal/share"
)

const (
	probeInterval = 5 * time.Second
	probeTimeout  = 10 * time.Second
)

// startKafkaProbe keeps outbox_kafka_up current until stop is called. The producers cannot tell: an idle or
// standby relay sends nothing.
func (a *app) startKafkaProbe(ctx context.Context) (stop func()) {
	if !a.metricsExposed.isOpen() {
		return background(context.WithoutCancel(ctx), func(ctx context.Context) {
			if a.metricsExposed.wait(ctx) {
				defer a.startKafkaProbe(ctx)()
				<-ctx.Done()
			}
		})
	}
	probe, release, _ := share.Get(ctx, fmt.Sprint(a.cfg.Kafka.Reveal()), func() (*kafkaProbe, func(), error) {
		p := &kafkaProbe{metrics: map[*api.Metrics]bool{}}
		return p, background(context.WithoutCancel(ctx), func(ctx context.Context) {
			if err := a.kafka.WithClient(ctx, func(client *kgo.Client) error { p.run(ctx, client); return nil }, kgo.DisableClientMetrics()); err != nil {
				a.processLog.Warn("cannot probe Kafka; outbox_kafka_up stays 0", "error", err.Error())
			}
		}), nil
	})
	probe.update(func() { probe.metrics[a.metrics] = true })
	return func() {
		probe.update(func() { delete(probe.metrics, a.metrics) })
		release()
	}
}

// kafkaProbe serves all outboxes with the same Kafka settings.
type kafkaProbe struct {
	mu      sync.Mutex
	up      bool
	metrics map[*api.Metrics]bool
}

func (p *kafkaProbe) run(ctx context.Context, client *kgo.Client) {
	for {
		up := anyBrokerAnswers(ctx, client) || discoverBrokers(ctx, client) && anyBrokerAnswers(ctx, client)
		if ctx.Err() != nil {
			return
		}
		p.update(func() { p.up = up })
		sleep(ctx, probeInterval)
	}
}

// update makes a change and publishes the result.
func (p *kafkaProbe) update(change func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	change()
	for m := range p.metrics {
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

// anyBrokerAnswers asks the advertised addresses in parallel, so that one silent broker does not use up the timeout.
func anyBrokerAnswers(ctx context.Context, client *kgo.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	var answered atomic.Bool
	var wg sync.WaitGroup
	for _, broker := range client.DiscoveredBrokers() {
		wg.Go(func() {
			if _, err := broker.Request(ctx, kmsg.NewPtrApiVersionsRequest()); err == nil {
				answered.Store(true)
			}
		})
	}
	wg.Wait()
	return answered.Load()
}
