package main

import (
	"context"
	"errors"
	"fmt"

	"github.com/postrider/postrider/relay/config"
)

// kafka3 compares the exactly-once drain on the brokers at -kafka3 and -kafka.
func kafka3(ctx context.Context, s settings) error {
	if s.kafka3 == "" || s.kafka3 == s.kafka {
		return errors.New("set -kafka3 to a Kafka 3.x broker (dev/servers up kafka-3.9), and -kafka to a Kafka 4 broker")
	}
	drain := &contender{events: s.events, run: whole(product(config.ExactlyOnce))}
	on := func(name, broker string) *contender {
		return &contender{name: name, rate: func(ctx context.Context, s settings) (float64, error) {
			s.kafka = broker
			return once(ctx, s, drain)
		}}
	}
	cs := []*contender{on("Kafka 4", s.kafka), on("Kafka 3", s.kafka3)}
	for _, c := range cs { // a cold JVM would distort the ratio
		if _, err := once(ctx, s, c); err != nil {
			return fmt.Errorf("warm up %s: %w", c.name, err)
		}
	}
	if err := race(ctx, s, cs); err != nil {
		return err
	}
	fmt.Printf("\n%-16s %10s %10s\n", "", "events/s", "of Kafka 4")
	for _, c := range cs {
		fmt.Printf("%-16s %10.0f %10s\n", c.name, median(c.rates), c.times("%.2f", cs, cs[0].name))
	}
	return nil
}
