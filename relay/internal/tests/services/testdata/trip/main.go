// Command trip writes one value of each awkward kind, and then describes in the table received every event that it gets.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math"
	"os"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/payload/protect"
)

type values struct {
	ID      string      `json:"id"`
	Amount  json.Number `json:"amount"`
	Large   int64       `json:"large"`
	Time    time.Time   `json:"time"`
	Bytes   []byte      `json:"bytes"`
	Nothing *string     `json:"nothing"`
	Empty   *struct{}   `json:"empty"`
	Card    struct {
		Holder string      `json:"holder"`
		Limit  json.Number `json:"limit"`
	} `json:"card"`
}

func (values) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Trip", AggregateID: "go", Type: "Values"}
}

func receive(ctx context.Context, tx *sql.Tx, e consumer.Event, v *values) error {
	line := "tombstone"
	if v != nil {
		line = fmt.Sprintf("%s|%s|%d|%d|%x|%t|%t|%s|%s", v.ID, v.Amount, v.Large, v.Time.UnixMicro(), v.Bytes, v.Nothing == nil, v.Empty != nil,
			v.Card.Holder, v.Card.Limit)
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO received VALUES ('go', $1, $2)", e.ID, line)
	return err
}

func main() {
	ctx := context.Background()
	v := values{ID: `茶 é😀"\<&>`, Amount: "99999999999999.99", Large: math.MaxInt64, Bytes: []byte{0, 0xfb, 0xff}, Empty: &struct{}{},
		Time: time.Date(2027, 3, 1, 9, 30, 0, 123456000, time.FixedZone("", 19800))}
	v.Card.Holder, v.Card.Limit = "hush-张伟", "19.90"
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	must(err)
	tx, err := db.Begin()
	must(err)
	tombstone := outbox.Event{AggregateType: "Trip", AggregateID: "go-tombstone", Type: "Values"}
	must(errors.Join(outbox.New(outbox.Postgres, outbox.Options{}).WriteJSON(ctx, tx, v, tombstone), tx.Commit()))

	keys, err := protect.LoadEncryptionKeys(os.Getenv("POSTRIDER_KEYFILE"))
	must(err)
	must(consumer.New(consumer.Options{Group: os.Getenv("CONSUMER_GROUP"), Topics: []string{os.Getenv("ORDERS_TOPIC")},
		Kafka: []kgo.Opt{kgo.SeedBrokers(os.Getenv("KAFKA_BOOTSTRAP_SERVERS"))}, DB: db, Dialect: outbox.Postgres,
		Decrypt: keys.Decrypt, PayloadColumns: new(true), Handler: consumer.Types(consumer.Handle(receive))}).Run(ctx))
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
