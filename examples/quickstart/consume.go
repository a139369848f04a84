package main

import (
	"context"
	"database/sql"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
)

func reserve(ctx context.Context, tx *sql.Tx, _ consumer.Event, o OrderPlaced) error {
	_, err := tx.ExecContext(ctx, `UPDATE stock SET reserved = reserved + 1 WHERE sku = $1`, o.SKU)
	return err
}

func consume(ctx context.Context, db *sql.DB, brokers []string) error {
	return consumer.New(consumer.Options{
		Group: "inventory", Topics: []string{"Order-events"}, Kafka: []kgo.Opt{kgo.SeedBrokers(brokers...)},
		DB: db, Dialect: dialect, Handler: consumer.Types(consumer.Handle(reserve)),
	}).Run(ctx)
}
