package consumerpgx_test

import (
	"context"
	"log"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
)

type OrderPaid struct {
	No string `json:"no"`
}

func (o OrderPaid) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: o.No, Type: "OrderPaid"}
}

// DATABASE_URL names a PostgreSQL database with a shipments table and the tables from "postrider schema apply".
func ExampleNew() {
	ctx := context.Background()
	pool, err := pgxpool.New(ctx, os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer pool.Close()

	ship := func(ctx context.Context, tx pgx.Tx, _ consumer.Event, order OrderPaid) error {
		_, err := tx.Exec(ctx, `INSERT INTO shipments (order_no) VALUES ($1)`, order.No)
		return err
	}
	err = consumerpgx.New(pool, consumer.Options{
		Group:   "shipping",
		Topics:  []string{"Order-events"},
		Kafka:   []kgo.Opt{kgo.SeedBrokers(os.Getenv("KAFKA_BROKER"))},
		Handler: consumer.Types(consumerpgx.Handle(ship), consumer.Ignore("OrderCreated")),
	}).Run(ctx)
	if err != nil {
		log.Print(err)
	}
}
