package main

import (
	"context"
	"database/sql"

	"github.com/postrider/postrider/outbox"
)

// OrderPlaced is both the event and its JSON payload.
type OrderPlaced struct{ No, SKU string }

func (o OrderPlaced) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: o.No, Type: "OrderPlaced"}
}

var writer = outbox.New(dialect, outbox.Options{})

func placeOrder(ctx context.Context, tx *sql.Tx, o OrderPlaced) error {
	if _, err := tx.ExecContext(ctx, `INSERT INTO orders VALUES ($1, $2)`, o.No, o.SKU); err != nil {
		return err
	}
	return writer.WriteJSON(ctx, tx, o)
}

func commitOrder(ctx context.Context, db *sql.DB, o OrderPlaced) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	if err := placeOrder(ctx, tx, o); err != nil {
		return err
	}
	return tx.Commit()
}
