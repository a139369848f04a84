// Command sarama reads a topic with IBM/sarama and applies each event once with the inbox table: the loop of a consumer
// group handler, where an offset is marked only after the database commit. What it cannot apply stops it.
package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"log"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// applyTimeout bounds a try: a database that does not answer would hold the partition for ever.
const applyTimeout = 10 * time.Second

func main() {
	log.SetFlags(0)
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
	config := sarama.NewConfig()
	config.Version = sarama.V2_8_0_0
	config.Consumer.IsolationLevel = sarama.ReadCommitted // the relay writes in transactions
	config.Consumer.Offsets.Initial = sarama.OffsetOldest
	config.Consumer.Offsets.AutoCommit.Interval = time.Second // of what is marked
	config.Consumer.Return.Errors = true                      // else nobody hears of them
	config.Consumer.Group.Session.Timeout = 6 * time.Second
	config.Consumer.Group.Heartbeat.Interval = time.Second
	group := os.Getenv("CLIENT_GROUP")
	members, err := sarama.NewConsumerGroup([]string{os.Getenv("CLIENT_KAFKA")}, group, config)
	if err != nil {
		return err
	}
	defer func() { _ = members.Close() }()
	go func() {
		for err := range members.Errors() { // until Close
			log.Printf("consume: %v", err)
		}
	}()
	p := &points{db: db, inbox: inbox.New(outbox.Postgres, group, inbox.Options{}), failed: make(chan error, 1)}
	if err := p.inbox.Err(); err != nil {
		return err
	}
	for ctx.Err() == nil { // Consume returns with each rebalance
		if err := members.Consume(ctx, []string{os.Getenv("CLIENT_TOPIC")}, p); err != nil && ctx.Err() == nil {
			return err
		}
		select {
		case err := <-p.failed:
			return err
		default:
		}
	}
	return nil
}

type points struct {
	db     *sql.DB
	inbox  *inbox.Inbox
	failed chan error
}

// Setup and Cleanup are called at the ends of a membership. Marked offsets are committed behind Cleanup.
func (*points) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (*points) Cleanup(sarama.ConsumerGroupSession) error { return nil }

// ConsumeClaim handles one partition; the library runs one for each. When it returns, so do the others.
func (p *points) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for {
		select {
		case m, open := <-claim.Messages():
			if !open {
				return nil
			}
			if err := p.handle(session.Context(), m); err != nil {
				if session.Context().Err() == nil { // else a rebalance or the end, and it comes again
					select {
					case p.failed <- err:
					default:
					}
				}
				return nil
			}
			session.MarkMessage(m, "") // only now
		case <-session.Context().Done():
			return nil
		}
	}
}

func (p *points) handle(ctx context.Context, m *sarama.ConsumerMessage) error {
	event := record(m)
	var err error
	if event.EventID, err = (inbox.IDSource{}).ID(event); err != nil {
		return err
	}
	for try := 1; ; try++ {
		err := p.apply(ctx, event)
		switch {
		case err == nil:
			return nil
		case try == 5 || inbox.Refused(err) || ctx.Err() != nil:
			return fmt.Errorf("apply event %s at %s[%d]@%d: %w", event.EventID, m.Topic, m.Partition, m.Offset, err)
		}
		log.Printf("apply event %s, retrying in %ds: %v", event.EventID, try, err)
		select {
		case <-time.After(time.Duration(try) * time.Second):
		case <-ctx.Done():
		}
	}
}

// apply notes the event and does the work in one transaction. Also an error of Commit means "not known": the next try
// finds the note, or not.
func (p *points) apply(ctx context.Context, event inbox.Record) error {
	ctx, cancel := context.WithTimeout(ctx, applyTimeout)
	defer cancel()
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	_, err = p.inbox.Apply(ctx, tx, event, func(ctx context.Context) error {
		var order struct {
			UserID string `json:"userId"`
		}
		if err := json.Unmarshal(event.Value, &order); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO points (user_id, orders) VALUES ($1, 1)
			ON CONFLICT (user_id) DO UPDATE SET orders = points.orders + 1`, order.UserID)
		return err
	})
	if err != nil {
		return err
	}
	return tx.Commit()
}

// record is what the inbox looks at.
func record(m *sarama.ConsumerMessage) inbox.Record {
	event := inbox.Record{Topic: m.Topic, Partition: m.Partition, Offset: m.Offset, Time: m.Timestamp, Key: m.Key, Value: m.Value}
	for _, h := range m.Headers {
		event.Headers = append(event.Headers, inbox.Header{Name: string(h.Key), Value: h.Value})
	}
	return event
}
