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
	"strings"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/relay/app"
)

func main() {
	brokers := strings.Fields(strings.ReplaceAll(os.Getenv("KAFKA_BROKER"), ",", " "))
	if err := run(os.Getenv("DATABASE_URL"), brokers, cmp.Or(os.Getenv("LISTEN"), "127.0.0.1:8080")); err != nil {
		log.Fatal(err)
	}
}

func run(databaseURL string, brokers []string, address string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	relay, err := app.Embed(app.EmbedOptions{Settings: map[string]string{
		"database.url": databaseURL, "kafka.bootstrap.servers": strings.Join(brokers, ","), "outbox.name": "shop",
		"http.path_prefix": "/postrider", "http.auth.operator_token_file": os.Getenv("TOKEN_FILE"),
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
	invoicing := newConsumer(pool, kgo.SeedBrokers(brokers...))
	prometheus.MustRegister(metrics)

	mux := http.NewServeMux()
	mux.Handle("/postrider/", relay.Handler())
	mux.Handle("GET /postrider/consumer/metrics", promhttp.Handler())
	mux.HandleFunc("GET /postrider/consumer/readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := invoicing.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	mux.HandleFunc("POST /orders/{no}", func(w http.ResponseWriter, r *http.Request) {
		// A client that hangs up must not cancel a COMMIT that is waiting for a standby.
		if err := placeOrder(context.WithoutCancel(r.Context()), pool, r.PathValue("no")); err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
		relay.Wake()
	})
	server := &http.Server{Addr: address, Handler: mux, ReadTimeout: time.Minute}

	// Orders need only the database, so an error of the relay or the consumer does not end the group.
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { keepRelaying(ctx, relay); return nil })
	g.Go(func() error {
		if err := invoicing.Run(ctx); err != nil { // Do not restart it automatically, which could skip missing events.
			log.Printf("ERROR the consumer has stopped; repair it, then restart the service: %v", err)
		}
		return nil
	})
	g.Go(func() error { <-ctx.Done(); return server.Shutdown(context.WithoutCancel(ctx)) })
	g.Go(func() error {
		if err := server.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	return g.Wait()
}

var retryEvery = 30 * time.Second

func keepRelaying(ctx context.Context, relay *app.Embedded) {
	for ctx.Err() == nil {
		if err := relay.Run(ctx); err != nil {
			log.Printf("ERROR the relay has stopped and needs an operator: %v", err)
		}
		select { // All replicas try at the same moment, because some repairs need them all stopped.
		case <-time.After(time.Until(time.Now().Truncate(retryEvery).Add(retryEvery))):
		case <-ctx.Done():
		}
	}
}
