// Command slim is the PostgreSQL service whose size slim_test.go checks. Its arguments are the relay's settings, as
// KEY=VALUE. It sends one event through the embedded relay to its own consumer, and prints it and the
// status codes of the relay's handler.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
	"github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/schema"
)

func main() {
	settings := map[string]string{}
	for _, arg := range os.Args[1:] {
		key, value, _ := strings.Cut(arg, "=")
		settings[key] = value
	}
	relay, err := app.Embed(app.EmbedOptions{Settings: settings})
	if err != nil {
		log.Fatal("Embed: ", err)
	}
	if err := run(relay, settings["database.url"], settings["kafka.bootstrap.servers"]); err != nil {
		log.Fatal(err)
	}
}

func run(relay *app.Embedded, databaseURL, brokers string) error {
	ctx, stop := context.WithTimeout(context.Background(), 2*time.Minute)
	defer stop()
	pool, err := pgxpool.New(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer pool.Close()
	db := stdlib.OpenDBFromPool(pool)
	if _, err := schema.Apply(ctx, db, outbox.Postgres); err != nil {
		return err
	}
	err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		return outboxpgx.New(outbox.Options{}).Write(ctx, tx, outbox.Event{
			AggregateType: "Order", AggregateID: "ORD-1", Type: "OrderCreated", Topic: "orders", Payload: []byte(`{}`),
		})
	})
	if err != nil {
		return err
	}
	handler := relay.Handler()
	group, ctx := errgroup.WithContext(ctx)
	inventory := consumer.New(consumer.Options{
		Group: "inventory", Topics: []string{"orders"}, Kafka: []kgo.Opt{kgo.SeedBrokers(brokers)}, DB: db, Dialect: outbox.Postgres,
		Handler: func(_ context.Context, _ *sql.Tx, e consumer.Event) error {
			fmt.Println(e.Type, e.AggregateID)
			for _, path := range []string{"/metrics", "/livez", "/"} {
				response := httptest.NewRecorder()
				handler.ServeHTTP(response, httptest.NewRequest("GET", path, nil))
				fmt.Println(path, response.Code)
			}
			stop()
			return nil
		},
	})
	group.Go(func() error { return relay.Run(ctx) })
	group.Go(func() error { return inventory.Run(ctx) })
	return group.Wait()
}
