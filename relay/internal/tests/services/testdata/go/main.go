// Command main is a Go service that outlives its consumer and serves its metrics. It takes the shops' environment.
package main

import (
	"context"
	"database/sql"
	"log"
	"net/http"
	"os"
	"os/signal"
	"strings"
	"syscall"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/observe"
	"github.com/postrider/postrider/outbox"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	metrics := observe.NewMetrics()
	prometheus.MustRegister(metrics)
	go func() { log.Fatal(http.ListenAndServe("127.0.0.1:"+os.Getenv("PORT"), promhttp.Handler())) }()

	err = consumer.New(consumer.Options{
		Group: os.Getenv("CONSUMER_GROUP"), Topics: []string{os.Getenv("ORDERS_TOPIC")},
		DB: db, Dialect: outbox.Postgres, Hooks: metrics.Hooks(), CreateTopics: &consumer.CreateTopics{},
		Kafka:   []kgo.Opt{kgo.SeedBrokers(strings.Split(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"), ",")...)},
		Handler: func(context.Context, *sql.Tx, consumer.Event) error { return nil },
	}).Run(ctx)
	log.Print("the consumer has stopped: ", err)
	<-ctx.Done()
}
