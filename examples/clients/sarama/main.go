// Command sarama reads a topic with IBM/sarama, and applies each event once through the inbox table.
//
// It writes no dead letters. A failed event holds its partition until you fix the cause, or skip the event by inserting
// its inbox row. To skip a record without an id, stop the group and move its offset.
package main

import (
	"context"
	"database/sql"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/IBM/sarama"

	"github.com/postrider/postrider/examples/clients/points"
	"github.com/postrider/postrider/examples/clients/process"
	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	db, err := sql.Open("pgx", os.Getenv("CLIENT_DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(10) // Partitions are processed concurrently.
	db.SetMaxIdleConns(10)
	group := os.Getenv("CLIENT_GROUP")
	processor := &process.Processor{DB: db, Inbox: inbox.New(outbox.Postgres, group, inbox.Options{}), Handlers: points.Handlers}
	if err := processor.Inbox.Err(); err != nil {
		return err
	}

	config := sarama.NewConfig()
	config.Version = sarama.V2_8_0_0
	config.Consumer.IsolationLevel = sarama.ReadCommitted // The relay publishes in transactions.
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Return.Errors = true
	member, err := sarama.NewConsumerGroup([]string{os.Getenv("CLIENT_KAFKA")}, group, config)
	if err != nil {
		return err
	}
	go func() {
		for err := range member.Errors() {
			log.Printf("consume: %v", err)
		}
	}()
	for ctx.Err() == nil { // Consume returns at each rebalance.
		if err := member.Consume(ctx, []string{os.Getenv("CLIENT_TOPIC")}, handler{processor}); err != nil && ctx.Err() == nil {
			log.Printf("join group: %v", err)
			time.Sleep(time.Second)
		}
	}
	return member.Close()
}

type handler struct{ processor *process.Processor }

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim runs in a goroutine for each partition, so a retry delays no other partition.
func (h handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for m := range claim.Messages() {
		// The console finds a waiting event by the group's offset, and this partition may have none yet.
		session.MarkOffset(m.Topic, m.Partition, m.Offset, "")
		if h.processor.Process(session.Context(), record(m)) != nil {
			break // The session has ended, and the partition's next owner starts at this record.
		}
		session.MarkMessage(m, "") // Only marked offsets are committed.
	}
	return nil
}

func record(m *sarama.ConsumerMessage) inbox.Record {
	event := inbox.Record{Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Time: m.Timestamp, Key: m.Key, Value: m.Value}
	for _, h := range m.Headers {
		event.Headers = append(event.Headers, inbox.Header{Name: string(h.Key), Value: h.Value})
	}
	return event
}
