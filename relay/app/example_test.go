package app_test

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/app"
	"github.com/postrider/postrider/schema"
)

// An event travels from a transaction through the embedded relay to a consumer. SQLite and an in-process
// Kafka replace the real servers.
func ExampleEmbed() {
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	dir, err := os.MkdirTemp("", "shop")
	check(err)
	defer func() { _ = os.RemoveAll(dir) }()
	databaseURL := "sqlite:" + filepath.Join(dir, "shop.db")
	db, err := sql.Open("sqlite", databaseFile(dir))
	check(err)
	defer func() { _ = db.Close() }()
	_, err = schema.Apply(ctx, db, outbox.SQLite)
	check(err)
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "Order-events"))
	check(err)
	defer cluster.Close()
	brokers := cluster.ListenAddrs()[0]
	logger := slog.New(slog.DiscardHandler)

	// Start the relay. Its error must not cancel the rest of the service, which can still write events.
	relay, err := app.Embed(app.EmbedOptions{
		Settings: map[string]string{
			"database.url":            databaseURL,
			"kafka.bootstrap.servers": brokers,
			"outbox.name":             "shop",
		},
		Logger:     logger,
		Registerer: prometheus.NewRegistry(),
	})
	check(err)
	var group errgroup.Group
	group.Go(func() error { return relay.Run(ctx) })

	// Write an event, commit, and wake the relay.
	tx, err := db.BeginTx(ctx, nil)
	check(err)
	check(outbox.New(outbox.SQLite, outbox.Options{}).Write(ctx, tx, outbox.Event{
		AggregateType: "Order", AggregateID: "ORD-1", Type: "OrderCreated", Payload: []byte(`{"amount":1250}`),
	}))
	check(tx.Commit())
	relay.Wake()

	// Consume it, as another service would.
	inventory := consumer.New(consumer.Options{
		Group: "inventory", Topics: []string{"Order-events"}, Kafka: []kgo.Opt{kgo.SeedBrokers(brokers)},
		DB: db, Dialect: outbox.SQLite, Logger: logger,
		Handler: func(_ context.Context, _ *sql.Tx, e consumer.Event) error {
			fmt.Println(e.Type, e.AggregateID, string(e.Payload))
			stop()
			return nil
		},
	})
	group.Go(func() error { return inventory.Run(ctx) })
	check(group.Wait())
	// Output: OrderCreated ORD-1 {"amount":1250}
}

// The console, metrics and health checks are served below /postrider/ on the service's own mux, and /alert
// reports the relay's readiness to monitoring. The service's own traffic should not depend on it.
func ExampleEmbedded_Handler() {
	ctx, stop := context.WithTimeout(context.Background(), time.Minute)
	defer stop()
	databaseURL, brokers, cleanUp := exampleServers(ctx)
	defer cleanUp()

	relay, err := app.Embed(app.EmbedOptions{
		Settings: map[string]string{
			"database.url":            databaseURL,
			"kafka.bootstrap.servers": brokers,
			"http.path_prefix":        "/postrider",
		},
		Logger: slog.New(slog.DiscardHandler),
	})
	check(err)
	mux := http.NewServeMux()
	mux.Handle("/postrider/", relay.Handler())
	mux.HandleFunc("GET /alert", func(w http.ResponseWriter, _ *http.Request) {
		if err := relay.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
		}
	})
	get := func(path string) {
		response := httptest.NewRecorder()
		mux.ServeHTTP(response, httptest.NewRequest(http.MethodGet, "http://localhost"+path, nil))
		fmt.Println(path, response.Code)
	}
	get("/alert")

	var group errgroup.Group
	group.Go(func() error { return relay.Run(ctx) })
	for relay.Ready() != nil && ctx.Err() == nil {
		time.Sleep(10 * time.Millisecond)
	}
	get("/alert")
	get("/postrider/")
	get("/postrider/metrics")
	get("/postrider/api/v1/events") // needs a token from http.auth
	stop()
	check(group.Wait())
	// Output:
	// /alert 503
	// /alert 200
	// /postrider/ 200
	// /postrider/metrics 200
	// /postrider/api/v1/events 403
}

// exampleServers replaces the real servers with SQLite and an in-process Kafka.
func exampleServers(ctx context.Context) (databaseURL, brokers string, cleanUp func()) {
	dir, err := os.MkdirTemp("", "shop")
	check(err)
	databaseURL = "sqlite:" + filepath.Join(dir, "shop.db")
	db, err := sql.Open("sqlite", databaseFile(dir))
	check(err)
	_, err = schema.Apply(ctx, db, outbox.SQLite)
	check(err)
	check(db.Close())
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	check(err)
	return databaseURL, cluster.ListenAddrs()[0], func() {
		cluster.Close()
		_ = os.RemoveAll(dir)
	}
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func databaseFile(dir string) string {
	return filepath.Join(dir, "shop.db") + "?_pragma=busy_timeout(10000)&_pragma=journal_mode(WAL)&_txlock=immediate"
}
