package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
)

// prepareConsumer fills the inbox with rows that expire at the rate of the run, since none can be pruned in its first hour.
func (s *chain) prepareConsumer(ctx context.Context) error {
	_, err := s.consumerDB.db.ExecContext(ctx, fmt.Sprintf(`CREATE TABLE points (customer text PRIMARY KEY, balance bigint NOT NULL, spent float8 NOT NULL);
		INSERT INTO inbox_events SELECT '%s', lpad(to_hex(n), 36, '0'), now() - interval '1 hour' + n * interval '1 second' / %d FROM generate_series(1, %d) n`,
		s.topic, s.s.rate, len(s.committed)))
	if err == nil {
		_, err = s.consumerDB.db.ExecContext(ctx, "VACUUM ANALYZE inbox_events")
	}
	return err
}

// consume uses the topic's name for its group, which is then removed with it.
func (s *chain) consume(ctx context.Context) error {
	s.consumerDB.db.SetMaxIdleConns(s.s.handlers + 1)
	return consumer.New(consumer.Options{
		Group: s.topic, Topics: []string{s.topic}, Kafka: []kgo.Opt{kgo.SeedBrokers(s.s.kafka)}, DeadLetterTopic: consumer.NoDeadLetters,
		DB: s.consumerDB.db, Dialect: s.dialect, Batch: s.s.batch, MaxConcurrency: s.s.handlers, Pipeline: consumerpgx.Pipeline,
		Logger: warnings(), Hooks: consumer.Hooks{Start: s.timeEvent},
		StatementHandler: func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
			var order struct {
				Total float64 `json:"total"`
			}
			err := json.Unmarshal(e.Payload, &order)
			return []consumer.Statement{{Args: []any{string(e.Key), order.Total},
				Query: "INSERT INTO points VALUES ($1, 1, $2) ON CONFLICT (customer) DO UPDATE SET balance = points.balance + 1, spent = points.spent + $2"}}, err
		},
	}).Run(ctx)
}

// timeEvent is a Start hook, whose end follows the consumer's commit.
func (s *chain) timeEvent(ctx context.Context, e consumer.Event) (context.Context, func(error)) {
	n, _ := strconv.Atoi(string(e.Header("order")))
	return ctx, func(err error) {
		if err != nil {
			return
		}
		now := time.Now().UnixMicro()
		s.delays.mu.Lock()
		defer s.delays.mu.Unlock()
		// The writer may not have heard of its commit yet.
		s.delays.millis = append(s.delays.millis, float64(now-cmp.Or(s.committed[n].Load(), now))/1000)
		s.applied.Add(1)
	}
}

func (s *chain) pruneInbox(ctx context.Context) error {
	box := inbox.New(s.dialect, s.topic, inbox.Options{})
	for {
		pruned, err := box.Prune(ctx, s.consumerDB.db, inbox.PruneOptions{OlderThan: inbox.MinAge})
		if s.pruned.Add(pruned.Notes); err != nil {
			return errors.Join(ctx.Err(), err)
		}
		select {
		case <-time.After(10 * time.Second):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
