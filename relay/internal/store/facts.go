package store

import (
	"context"
	"sync"
	"time"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/facts"
)

// FactOptions returns what the configuration says about the outbox's facts.
func FactOptions(cfg *Target) facts.Options {
	o := facts.Options{Rules: cfg.FieldRules(), DeadLetterTopic: cfg.Relay.Retry.DeadLetterTopic}
	if !cfg.Outbox.SharesTopics {
		o.MayShare = cfg.ListedWith
	}
	return o
}

// ReadFacts returns none if this user may not read the control topic, as a relay without lanes has none then.
func ReadFacts(ctx context.Context, cfg *Target) (known *facts.Set, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	known = new(facts.Set)
	err = cfg.Cluster.WithControlTopic(cfg.Outbox.Name, nil, func(topic *control.Topic) (err error) {
		known, err = facts.Read(ctx, topic)
		return err
	})
	if conn.IsForbidden(err) {
		err = nil
	}
	return known, err
}

// KeyPartitions returns a function that says over how many partitions the relays hash a topic's keys. It reads the facts at its
// first call. If it cannot, it answers with all partitions, so it is only for commands that change nothing.
func KeyPartitions(ctx context.Context, cfg *Target) func(facts.Topic) int32 {
	read := sync.OnceValues(func() (*facts.Set, error) { return ReadFacts(ctx, cfg) })
	return func(t facts.Topic) int32 {
		if t.Partitions < 2 {
			return t.Partitions
		}
		known, _ := read()
		return min(known.KeyPartitions(t), t.Partitions)
	}
}

// CheckRules fails if the configuration would publish a field that a relay of the outbox has protected.
func CheckRules(ctx context.Context, cfg *Target) error {
	known, err := ReadFacts(ctx, cfg)
	if err != nil {
		return err
	}
	return cfg.FieldRules().Check(known.Fields())
}
