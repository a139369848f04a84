package outbox_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/postrider/postrider/outbox"
)

// The order and its event commit together or not at all. DATABASE_URL names a PostgreSQL database with an
// orders table and the tables from "postrider schema apply".
func Example() {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	writer := outbox.New(outbox.Postgres, outbox.Options{})

	placeOrder := func(ctx context.Context, orderNo string) error {
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }()
		if _, err := tx.ExecContext(ctx, `INSERT INTO orders (order_no) VALUES ($1)`, orderNo); err != nil {
			return err
		}
		err = writer.Write(ctx, tx, outbox.Event{
			AggregateType: "Order", // the default topic is Order-events
			AggregateID:   orderNo, // the record key
			Type:          "OrderCreated",
			Payload:       []byte(`{"sku":"TEA-1"}`),
		})
		if err != nil {
			return err
		}
		return tx.Commit()
	}
	if err := placeOrder(context.Background(), "ORD-1"); err != nil {
		log.Print(err)
	}
}

// Events are validated before any SQL is sent, and several events share one INSERT.
func ExampleWriter_Statements() {
	ctx := context.Background()
	writer := outbox.New(outbox.Postgres, outbox.Options{})

	statements, err := writer.Statements(ctx,
		outbox.Event{AggregateType: "Order", AggregateID: "ORD-1", Type: "OrderCreated", Payload: []byte(`{}`)},
		outbox.Event{AggregateType: "Order", AggregateID: "ORD-1", Type: "OrderPaid", Payload: []byte(`{}`)},
	)
	fmt.Println(len(statements), err)

	_, err = writer.Statements(ctx, outbox.Event{AggregateType: "Order", AggregateID: "ORD-1"})
	var invalid *outbox.ValidationError
	if errors.As(err, &invalid) {
		fmt.Println("invalid field:", invalid.Field)
	}
	// Output:
	// 1 <nil>
	// invalid field: Type
}
