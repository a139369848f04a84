package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/postrider/postrider/relay/app"
)

// wake compares the latency of an embedded relay with and without Wake. At one event a second the poller is idle
// when each event commits.
func wake(ctx context.Context, s settings) error {
	if s.seconds < 5 {
		return errors.New("-seconds must be at least 5: the first two are a warm-up")
	}
	s.rate = 1
	polled, err := latencyOf(ctx, s, embedded(false))
	if err != nil {
		return err
	}
	woken, err := latencyOf(ctx, s, embedded(true))
	if err != nil {
		return err
	}
	const row = "%-13s %d events: commit to readable p50 %s  p95 %s  max %s\n"
	fmt.Printf(row, "polling only", polled.events, polled.p50, polled.p95, polled.most)
	fmt.Printf(row, "with Wake", woken.events, woken.p50, woken.p95, woken.most)
	fmt.Printf("ratio of medians %.3f\n", float64(woken.p50)/float64(polled.p50))
	return nil
}

func embedded(woken bool) carryFunc {
	return func(ctx context.Context, b *bed, s settings, ready func()) error {
		mode := productConfig(b, s).Relay
		r, err := app.Embed(app.EmbedOptions{Logger: warnings(), Settings: map[string]string{
			"database.url": b.url, "kafka.bootstrap.servers": s.kafka, "outbox.name": b.name,
			"relay.claim": string(mode.Claim), "relay.delivery": mode.Delivery,
		}})
		if err != nil {
			return err
		}
		if woken {
			b.afterCommit = r.Wake
		}
		ready()
		return r.Run(ctx)
	}
}
