package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/config"
	relay "github.com/postrider/postrider/relay/internal/run"
)

const (
	uuidTable = `CREATE TABLE outbox_message (id uuid PRIMARY KEY, type varchar(250) NOT NULL, content text NOT NULL,
		occurred_on timestamptz NOT NULL, processed_on timestamptz, error text)`
	uuidIndex   = `CREATE INDEX ON outbox_message (occurred_on, id) WHERE processed_on IS NULL`
	uuidMapping = `
outbox:
  preset: none
  table: outbox_message
  order_by: occurred_on
  columns: {id: id, event_type: type, aggregate_id: content$.orderId, payload: content, created_at: occurred_on, sent_at: processed_on}
`
)

type uuidContender struct {
	name    string
	indexed bool
}

// uuidDrain times the relay on a table with a UUID key, whose sent time is NULL while a row is pending.
func uuidDrain(ctx context.Context, s settings) error {
	if !strings.HasPrefix(s.database, "postgres") || s.events < 100 || s.rounds < 1 {
		return errors.New("needs a postgres:// database, at least 100 events and one round")
	}
	cs := []uuidContender{{"with an index", true}, {"without", false}}
	for _, size := range []struct{ rows, rounds int }{{s.events / 10, s.rounds}, {s.events, 1}} {
		seconds := make([][]float64, len(cs))
		for range size.rounds {
			for i, c := range cs {
				took, err := c.measure(ctx, s, size.rows)
				if err != nil {
					return fmt.Errorf("%s, %d rows: %w", c.name, size.rows, err)
				}
				seconds[i] = append(seconds[i], took.Seconds())
			}
		}
		for i, c := range cs {
			fmt.Printf("%-14s %9d rows %10.0f events/s\n", c.name, size.rows, float64(size.rows)/median(seconds[i]))
		}
	}
	return nil
}

// measure drains n rows from a fresh table into a fresh topic, and verifies both.
func (c uuidContender) measure(ctx context.Context, s settings, n int) (time.Duration, error) {
	b, err := newEmptyBed(ctx, s)
	if err != nil {
		return 0, err
	}
	defer b.close()
	topic, remove, err := newTopic(ctx, s.kafka, "uuid")
	if err != nil {
		return 0, err
	}
	defer remove()
	if err := c.fill(ctx, b, s, n); err != nil {
		return 0, err
	}
	took, err := whole(uuidRelay)(ctx, b, s, topic, n)
	if err != nil {
		return 0, err
	}
	var marked int
	if err := b.db.QueryRowContext(ctx, "SELECT count(processed_on) FROM outbox_message").Scan(&marked); err != nil {
		return 0, err
	}
	written, err := records(ctx, s.kafka, topic)
	if err == nil && (marked != n || written != int64(n)) {
		err = fmt.Errorf("%d rows were marked and %d records written", marked, written)
	}
	return took, err
}

func (c uuidContender) fill(ctx context.Context, b *bed, s settings, n int) error {
	statements := []string{uuidTable, fmt.Sprintf(`INSERT INTO outbox_message (id, type, content, occurred_on)
		SELECT gen_random_uuid(), 'OrderCreated', rpad('{"orderId":"ORD-' || (g %% %d) || '","note":"', %d, 'x') || '"}',
			now() - (%[3]d - g) * interval '1 microsecond' FROM generate_series(1, %[3]d) g`, s.keys, max(s.size-2, 40), n)}
	if c.indexed {
		statements = append(statements, uuidIndex)
	}
	// The checkpoint keeps the load's writes out of the measurement.
	for _, statement := range append(statements, "VACUUM ANALYZE outbox_message", "CHECKPOINT") {
		if _, err := b.db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	return nil
}

func uuidRelay(ctx context.Context, b *bed, s settings, topic string, _ int) error {
	mapped, err := config.Load(config.Options{File: "-", Stdin: strings.NewReader(uuidMapping + "topic: " + topic), Hostname: "bench"})
	if err != nil {
		return err
	}
	c := productConfig(b, s)
	mapped.Outbox.Name = c.Outbox.Name
	c.Outbox, c.Topic = mapped.Outbox, mapped.Topic
	return relay.Run(ctx, relay.Options{Config: c, Logger: warnings(), UntilDrained: true})
}
