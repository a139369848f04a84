package consumer_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
)

type OrderCreated struct {
	SKU string `json:"sku"`
}

func (o OrderCreated) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: o.SKU, Type: "OrderCreated"}
}

// Stock is reserved once per event, however often Kafka delivers it. DATABASE_URL names a PostgreSQL database
// with a stock table and the tables from "postrider schema apply".
func Example() {
	db, err := consumerpgx.Open(os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer func() { _ = db.Close() }()
	db.SetMaxIdleConns(32) // one per concurrent handler
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()

	reserve := func(ctx context.Context, tx *sql.Tx, _ consumer.Event, order OrderCreated) error {
		_, err := tx.ExecContext(ctx, `UPDATE stock SET reserved = reserved + 1 WHERE sku = $1`, order.SKU)
		return err
	}
	err = consumer.New(consumer.Options{
		Group:   "inventory",
		Topics:  []string{"Order-events"},
		Kafka:   []kgo.Opt{kgo.SeedBrokers(os.Getenv("KAFKA_BROKER"))},
		DB:      db,
		Dialect: outbox.Postgres,
		Handler: consumer.Types(consumer.On("OrderCreated", reserve), consumer.Ignore("OrderShipped")),
	}).Run(ctx)
	if err != nil {
		log.Print(err)
	}
}

// A handler is a plain function, so a test can call it without Kafka. A malformed payload is a permanent
// failure, which the consumer does not retry.
func ExampleTypes() {
	handle := consumer.Types(consumer.On("OrderCreated", func(_ context.Context, _ *sql.Tx, _ consumer.Event, order OrderCreated) error {
		fmt.Println("reserve", order.SKU)
		return nil
	}))
	for _, payload := range []string{`{"sku":"TEA-1"}`, `not JSON`} {
		if err := handle(context.Background(), nil, consumer.Event{Type: "OrderCreated", Payload: []byte(payload)}); err != nil {
			fmt.Println("permanent:", consumer.IsPermanent(err))
		}
	}
	// Output:
	// reserve TEA-1
	// permanent: true
}

// The event's name comes from the handler's type.
func ExampleHandle() {
	handle := consumer.Types(consumer.Handle(func(_ context.Context, _ *sql.Tx, e consumer.Event, order OrderCreated) error {
		fmt.Println(e.Type, order.SKU)
		return nil
	}))
	written, _ := outbox.Encode(OrderCreated{SKU: "TEA-1"})
	fmt.Println(handle(context.Background(), nil, consumer.Event{Type: written.Type, Payload: written.Payload}))
	// Output:
	// OrderCreated TEA-1
	// <nil>
}

// A handler that is told to slow down asks for a later attempt, and its event is not dead-lettered.
func ExampleRetryAfter() {
	err := consumer.RetryAfter(time.Minute, errors.New("the carrier's rate limit is reached"))
	fmt.Println(err, consumer.IsPermanent(err))
	// Output: retry after 1m0s: the carrier's rate limit is reached false
}
