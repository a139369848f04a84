package main

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/relay/config"
)

const (
	quotaEvents = 60_000
	quotaSize   = 1000
	quotaRate   = 1 << 20
)

// quota drains one backlog with each delivery under a producer_byte_rate quota.
func quota(ctx context.Context, s settings) error {
	s.size = quotaSize
	rates := map[string]float64{}
	fmt.Printf("%-16s %10s %16s\n", "", "events/s", "offsets / event")
	for _, delivery := range []string{config.AtLeastOnce, config.ExactlyOnce} {
		s.delivery = delivery
		var run quotaRun
		rate, err := once(ctx, s, &contender{events: quotaEvents, run: run.drain})
		if err != nil {
			return fmt.Errorf("%s: %w", delivery, err)
		}
		rates[delivery] = rate
		fmt.Printf("%-16s %10.0f %16.3f\n", delivery, rate, float64(run.offsets)/quotaEvents)
	}
	fmt.Printf("exactly-once / at-least-once: %.2f\n", rates[config.ExactlyOnce]/rates[config.AtLeastOnce])
	return nil
}

type quotaRun struct {
	offsets int64 // used in the topic, including aborted records and transaction markers
}

// drain uses the topic's name as client id, so that the quota affects no other client and starts unused.
func (q *quotaRun) drain(ctx context.Context, b *bed, s settings, topic string, _ int) (time.Duration, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.kafka))
	if err != nil {
		return 0, err
	}
	defer cl.Close()
	adm := kadm.NewClient(cl)
	if err := setQuota(ctx, adm, topic, quotaRate); err != nil {
		return 0, fmt.Errorf("set the quota: %w", err)
	}
	defer func() { _ = setQuota(context.WithoutCancel(ctx), adm, topic, 0) }()
	c := productConfig(b, s)
	c.Kafka["client.id"] = config.NewSecret(topic)
	began := time.Now()
	if err := app.Run(ctx, app.Options{Config: c, Logger: warnings(), UntilDrained: true}); err != nil {
		return 0, err
	}
	took := time.Since(began)
	ends, err := adm.ListEndOffsets(ctx, topic)
	if err != nil {
		return 0, err
	}
	ends.Each(func(o kadm.ListedOffset) { q.offsets += o.Offset })
	return took, ends.Error()
}

// setQuota sets a client id's producer_byte_rate; 0 removes it.
func setQuota(ctx context.Context, adm *kadm.Client, clientID string, rate float64) error {
	results, err := adm.AlterClientQuotas(ctx, []kadm.AlterClientQuotaEntry{{
		Entity: kadm.ClientQuotaEntity{{Type: "client-id", Name: &clientID}},
		Ops:    []kadm.AlterClientQuotaOp{{Key: "producer_byte_rate", Value: rate, Remove: rate == 0}},
	}})
	if err != nil {
		return err
	}
	return results[0].Err
}
