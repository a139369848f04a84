package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
)

// noInbox lets the same consumer apply the same events without a note: it finds no event id anywhere.
func noInbox(read reader) reader {
	return func(ctx context.Context, p *points, m *meter) error {
		p.ids = inbox.IDSource{Headers: []string{}, Path: "-", Missing: inbox.PassMissingID}
		return read(ctx, p, m)
	}
}

// productReader is the product's consumer with its defaults but for the events a transaction.
func productReader(batch int) reader {
	return func(ctx context.Context, p *points, m *meter) error { return consume(ctx, m, p.options(batch, m)) }
}

// wholeReader is the same with a handler that gets a batch at once and earns all its points in one statement.
func wholeReader(batch int) reader {
	return func(ctx context.Context, p *points, m *meter) error {
		o := p.options(batch, m)
		o.Handler, o.BatchHandler = nil, p.earnAll
		return consume(ctx, m, o)
	}
}

// statementReader is the same with a handler that says what is to be written and leaves the writing to the consumer.
func statementReader(batch int) reader {
	return func(ctx context.Context, p *points, m *meter) error {
		o := p.options(batch, m)
		o.Handler, o.StatementHandler = nil, p.earnLater
		if p.dialect == outbox.Postgres {
			o.Pipeline = consumerpgx.Pipeline
		}
		return consume(ctx, m, o)
	}
}

func consume(ctx context.Context, m *meter, o consumer.Options) error {
	ctx, stop := m.until(ctx)
	defer stop()
	return consumer.New(o).Run(ctx)
}

func (p *points) options(batch int, m *meter) consumer.Options {
	return consumer.Options{
		Group: p.group(), Topics: []string{p.topic}, Kafka: []kgo.Opt{kgo.SeedBrokers(p.s.kafka)},
		DB: p.db, Dialect: p.dialect, Batch: batch, MaxConcurrency: p.s.handlers, ID: p.ids,
		DeadLetterTopic: consumer.NoDeadLetters, Logger: warnings(),
		Handler: func(ctx context.Context, tx *sql.Tx, e consumer.Event) error { return p.earn(ctx, tx, e.Payload) },
		Hooks: consumer.Hooks{Handled: func(_, _ string, result consumer.Result, _ time.Duration) {
			if result == consumer.ResultOK {
				m.note()
			}
		}},
	}
}

// earnLater is earn for a StatementHandler.
func (p *points) earnLater(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
	var o order
	if err := json.Unmarshal(e.Payload, &o); err != nil {
		return nil, err
	}
	return []consumer.Statement{{Query: p.add, Args: []any{o.Points, o.UserID}}}, nil
}

// earnAll is earn for a batch.
func (p *points) earnAll(ctx context.Context, tx *sql.Tx, events []consumer.Event) error {
	earned := map[int]int{}
	for i := range events {
		var o order
		if err := json.Unmarshal(events[i].Payload, &o); err != nil {
			return err
		}
		earned[o.UserID] += o.Points
	}
	users, points, args := make([]int, 0, len(earned)), make([]int, 0, len(earned)), make([]any, 0, 2*len(earned))
	for user, n := range earned {
		users, points, args = append(users, user), append(points, n), append(args, user, n)
	}
	if p.dialect == outbox.Postgres {
		_, err := tx.ExecContext(ctx, `UPDATE points p SET balance = balance + e.points
			FROM unnest($1::int[], $2::int[]) e (user_id, points) WHERE p.user_id = e.user_id`, users, points)
		return err
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO points (user_id, balance) VALUES "+strings.TrimSuffix(strings.Repeat("(?, ?),", len(earned)), ",")+
		" ON DUPLICATE KEY UPDATE balance = balance + VALUES(balance)", args...)
	return err
}
