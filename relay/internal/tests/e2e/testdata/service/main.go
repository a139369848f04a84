// Command service uses the library as an application does. The upgrade tests build it against each release.
//
//	service DIALECT DRIVER DSN write EVENT_ID:KEY...
//	service DIALECT DRIVER DSN consume BROKERS TOPIC [EVENT_ID_TO_REJECT...]
//	service DIALECT DRIVER DSN retry BROKERS TOPIC [EVENT_ID_TO_KEEP_FAILING...]
//
// SIGHUP pauses the consumer, in the releases that can.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"net/http/httptest"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kgo"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/observe"
	"github.com/postrider/postrider/outbox"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	dialect, args := outbox.Dialect(os.Args[1]), os.Args[5:]
	db, err := sql.Open(os.Args[2], os.Args[3])
	if err == nil && os.Args[4] == "write" {
		err = write(ctx, db, dialect, args)
	} else if err == nil {
		err = consume(ctx, db, dialect, args[0], args[1], args[2:], os.Args[4] == "retry")
	}
	if err != nil {
		log.Fatal(err)
	}
}

func write(ctx context.Context, db *sql.DB, dialect outbox.Dialect, events []string) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	for _, event := range events {
		id, key, _ := strings.Cut(event, ":")
		e := outbox.Event{ID: id, AggregateType: "Order", AggregateID: key, Type: "OrderCreated", Payload: []byte(`{"n": 1}`)}
		if err := outbox.New(dialect, outbox.Options{}).Write(ctx, tx, e); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// consume records each event in the table effects. The group is named like the topic.
// When it stops, it prints its metrics.
func consume(ctx context.Context, db *sql.DB, dialect outbox.Dialect, brokers, topic string, reject []string, retry bool) error {
	metrics, err := observe.Register(prometheus.DefaultRegisterer)
	if err != nil {
		return err
	}
	defer func() {
		page := httptest.NewRecorder()
		promhttp.Handler().ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
		fmt.Print(page.Body)
	}()
	failure := consumer.Permanent(errors.New("rejected"))
	options := consumer.Options{
		Group: topic, Topics: []string{topic}, DB: db, Dialect: dialect, Hooks: metrics.Hooks(),
		Kafka:        []kgo.Opt{kgo.SeedBrokers(strings.Split(brokers, ",")...), kgo.MetadataMinAge(100 * time.Millisecond)},
		CreateTopics: &consumer.CreateTopics{Partitions: 1, ReplicationFactor: -1},
		Handler: func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			if slices.Contains(reject, e.ID) {
				return failure
			}
			_, err := tx.ExecContext(ctx, fmt.Sprintf("INSERT INTO effects (event_id, message_key) VALUES ('%s', '%s')", e.ID, e.Key))
			return err
		},
	}
	if retry {
		failure, options.Retry = errors.New("not yet"), consumer.Retry{Attempts: 1000, Max: 2 * time.Second}
	}
	c := consumer.New(options)
	if pausable, ok := any(c).(interface{ Pause() }); ok {
		hangup := make(chan os.Signal, 1)
		signal.Notify(hangup, syscall.SIGHUP)
		go func() { <-hangup; pausable.Pause() }()
	}
	return c.Run(ctx)
}
