package main

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/inbox/observe"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
	"github.com/postrider/postrider/schema"
)

type OrderPlaced struct {
	No string `json:"no"`
}

func (o OrderPlaced) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: o.No, Type: "OrderPlaced"}
}

type OrderInvoiced struct {
	No      string `json:"no"`
	Invoice string `json:"invoice"`
}

func (o OrderInvoiced) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: o.No, Type: "OrderInvoiced"}
}

var writer = outboxpgx.New(outbox.Options{})

func createTables(ctx context.Context, pool *pgxpool.Pool) error {
	db := stdlib.OpenDBFromPool(pool)
	defer func() { _ = db.Close() }()
	if _, err := schema.Apply(ctx, db, outbox.Postgres); err != nil {
		return err
	}
	if _, err := (schema.Layout{}).ApplyAudit(ctx, db, outbox.Postgres); err != nil {
		return err
	}
	_, err := pool.Exec(ctx, `
		CREATE TABLE IF NOT EXISTS orders (no text PRIMARY KEY, invoice text, note text NOT NULL DEFAULT '');
		CREATE TABLE IF NOT EXISTS invoices (id text PRIMARY KEY, order_no text NOT NULL)`)
	return err
}

func placeOrder(ctx context.Context, pool *pgxpool.Pool, no string) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `INSERT INTO orders (no) VALUES ($1)`, no); err != nil {
			return err
		}
		return writer.WriteJSON(ctx, tx, OrderPlaced{No: no})
	})
}

func issueInvoice(ctx context.Context, tx pgx.Tx, _ consumer.Event, o OrderPlaced) error {
	next := OrderInvoiced{No: o.No, Invoice: "INV-" + o.No}
	if _, err := tx.Exec(ctx, `INSERT INTO invoices (id, order_no) VALUES ($1, $2)`, next.Invoice, o.No); err != nil {
		return err
	}
	return writer.WriteJSON(ctx, tx, next)
}

func recordInvoice(ctx context.Context, tx pgx.Tx, _ consumer.Event, o OrderInvoiced) error {
	_, err := tx.Exec(ctx, `UPDATE orders SET invoice = $2 WHERE no = $1`, o.No, o.Invoice)
	return err
}

var metrics = observe.NewMetrics()

func newConsumer(pool *pgxpool.Pool, kafka ...kgo.Opt) *consumer.Consumer {
	return consumerpgx.New(pool, consumer.Options{
		Group: "shop", Topics: []string{"Order-events"}, Kafka: kafka, Hooks: metrics.Hooks(),
		Handler: consumer.Types(consumerpgx.Handle(issueInvoice), consumerpgx.Handle(recordInvoice)),
	})
}
