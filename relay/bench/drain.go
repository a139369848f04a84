package main

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
)

// contender is one way to bring a backlog to Kafka.
type contender struct {
	name   string
	events int
	rate   func(context.Context, settings) (float64, error) // instead of all that follows: it sets itself up
	run    func(context.Context, *bed, settings, string, int) (time.Duration, error)
	rates  []float64
}

// contenders are in the order of their turns.
func contenders(s settings) []*contender {
	cs := []*contender{
		{name: baseline, rate: articleRate},
		{name: "ceiling", events: s.events, run: whole(ceiling)},
	}
	for _, delivery := range []string{single, config.AtLeastOnce, config.ExactlyOnce} {
		cs = append(cs, &contender{name: delivery, events: s.events, run: whole(product(delivery))})
	}
	return cs
}

// whole takes the time of all that run does.
func whole(run func(context.Context, *bed, settings, string, int) error) func(context.Context, *bed, settings, string, int) (time.Duration, error) {
	return func(ctx context.Context, b *bed, s settings, topic string, n int) (time.Duration, error) {
		began := time.Now()
		err := run(ctx, b, s, topic, n)
		return time.Since(began), err
	}
}

// drain measures events a second from a full table to the last mark, rows kept, each contender on a
// fresh table and a fresh topic, in turn.
func drain(ctx context.Context, s settings) error {
	cs := contenders(s)
	if s.only != "" {
		cs = slices.DeleteFunc(cs, func(c *contender) bool { return c.name != s.only })
	}
	if err := race(ctx, s, cs); err != nil {
		return err
	}
	fmt.Printf("\n%-16s %10s %10s %16s\n", "", "events/s", "of ceiling", "x row-at-a-time")
	for _, c := range cs {
		fmt.Printf("%-16s %10.0f %10s %16s\n", c.name, median(c.rates), c.times("%.2f", cs, "ceiling"), c.times("%.0f", cs, baseline))
	}
	return nil
}

// race lets the contenders take turns, s.rounds times.
func race(ctx context.Context, s settings, cs []*contender) error {
	for round := range s.rounds {
		for _, c := range cs {
			rate, err := once(ctx, s, c)
			if err != nil {
				return fmt.Errorf("%s: %w", c.name, err)
			}
			c.rates = append(c.rates, rate)
			fmt.Printf("round %d  %-16s %9.0f events/s\n", round+1, c.name, rate)
		}
	}
	return nil
}

func named(cs []*contender, name string) *contender {
	if i := slices.IndexFunc(cs, func(c *contender) bool { return c.name == name }); i >= 0 {
		return cs[i]
	}
	return nil
}

// times says how many times as fast as another contender this one is: the median of the rounds, since a shared machine is
// twice as fast in one as in another. It is empty without the other.
func (c *contender) times(format string, cs []*contender, name string) string {
	other := named(cs, name)
	if other == nil {
		return ""
	}
	return fmt.Sprintf(format, median(pairs(c.rates, other.rates, quotient)))
}

func once(ctx context.Context, s settings, c *contender) (float64, error) {
	if c.rate != nil {
		return c.rate(ctx, s)
	}
	b, err := newBed(ctx, s)
	if err != nil {
		return 0, err
	}
	defer b.close()
	topic, remove, err := newTopic(ctx, s.kafka, "drain")
	if err != nil {
		return 0, err
	}
	defer remove()
	if err := b.fill(ctx, c.events, s.size, s.keys, topic); err != nil {
		return 0, err
	}
	took, err := c.run(ctx, b, s, topic, c.events)
	if err != nil {
		return 0, err
	}
	marked, err := b.sent(ctx)
	if err != nil {
		return 0, err
	}
	written, err := records(ctx, s.kafka, topic)
	if err != nil {
		return 0, err
	}
	if written != int64(c.events) || marked != c.events {
		return 0, fmt.Errorf("of %d events %d were marked and %d records written", c.events, marked, written)
	}
	return float64(c.events) / took.Seconds(), nil
}

func median(xs []float64) float64 {
	xs = slices.Sorted(slices.Values(xs))
	if len(xs) == 0 {
		return 0
	}
	return xs[len(xs)/2]
}
