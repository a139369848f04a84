// Command service takes orders over HTTP, and invoices them through Kafka.
package main

import (
	"cmp"
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/app"
)

func main() {
	if err := run(os.Getenv("DATABASE_URL"), os.Getenv("KAFKA_BROKER"), cmp.Or(os.Getenv("LISTEN"), "127.0.0.1:8080")); err != nil {
		log.Fatal(err)
	}
}

func run(databaseURL, broker, address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	relay, err := app.Embed(app.EmbedOptions{Settings: map[string]string{
		"database.url": databaseURL, "kafka.bootstrap.servers": broker, "outbox.name": "shop", "http.path_prefix": "/postrider",
		"relay.create_topics.partitions": "3", "relay.create_topics.replication_factor": "-1",
	}})
	if err != nil {
		return err
	}
	pool, err := pgxpool.New(ctx, databaseURL)
	if err != nil {
		return err
	}
	defer pool.Close()
	if err := createTables(ctx, pool); err != nil {
		return err
	}

	mux := http.NewServeMux()
	mux.Handle("/postrider/", relay.Handler())
	mux.HandleFunc("POST /orders/{no}", func(w http.ResponseWriter, r *http.Request) {
		// A client that hangs up must not cancel a COMMIT that is waiting for a standby.
		if err := placeOrder(context.WithoutCancel(r.Context()), pool, r.PathValue("no")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
		relay.Wake()
	})
	server := &http.Server{Addr: address, Handler: mux, ReadTimeout: time.Minute}

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return relay.Run(ctx) })
	g.Go(func() error { return newConsumer(pool, kgo.SeedBrokers(broker)).Run(ctx) })
	g.Go(func() error { <-ctx.Done(); return server.Shutdown(context.WithoutCancel(ctx)) })
	g.Go(func() error {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	return g.Wait()
}
