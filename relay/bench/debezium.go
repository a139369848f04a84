package main

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"time"
)

// tuned is what Debezium's documentation offers for speed: no half second between polls, bigger batches and queues,
// a producer that sends big batches, and no headers beside the event's id.
var tuned = map[string]string{
	"poll.interval.ms":                "5",
	"max.batch.size":                  "8192",
	"max.queue.size":                  "32768",
	"producer.override.linger.ms":     "5",
	"producer.override.batch.size":    "262144",
	"producer.override.buffer.memory": "134217728",
	"extended.headers.enabled":        "false",
}

// createDebeziumSlot creates the slot and the publication, which must exist before the events are written.
func createDebeziumSlot(ctx context.Context, b *bed) error {
	if _, err := b.db.ExecContext(ctx, `CREATE PUBLICATION "`+b.name+`" FOR TABLE outbox_events WITH (publish = 'insert')`); err != nil {
		return fmt.Errorf("create publication: %w", err)
	}
	if _, err := b.db.ExecContext(ctx, "SELECT pg_create_logical_replication_slot($1, 'pgoutput')", b.name); err != nil {
		return fmt.Errorf("create slot: %w", err)
	}
	b.atClose(func(ctx context.Context) {
		// The server knows for a while longer of a reader that has gone; the slot would keep its log for ever.
		for deadline := time.Now().Add(20 * time.Second); time.Now().Before(deadline); time.Sleep(100 * time.Millisecond) {
			_, _ = b.db.ExecContext(ctx, "SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE slot_name = $1 AND active", b.name)
			if _, err := b.db.ExecContext(ctx, "SELECT pg_drop_replication_slot($1)", b.name); err == nil {
				return
			}
		}
	})
	return nil
}

// debeziumConnector is the configuration of a connector on the bed's slot.
func debeziumConnector(b *bed) (map[string]string, error) {
	u, err := url.Parse(b.url)
	if err != nil {
		return nil, err
	}
	port := u.Port()
	if port == "" {
		port = "5432"
	}
	password, _ := u.User.Password()
	config := map[string]string{
		"connector.class":             "io.debezium.connector.postgresql.PostgresConnector",
		"tasks.max":                   "1",
		"plugin.name":                 "pgoutput",
		"database.hostname":           u.Hostname(),
		"database.port":               port,
		"database.user":               u.User.Username(),
		"database.password":           password,
		"database.dbname":             u.Path[1:],
		"topic.prefix":                b.name,
		"table.include.list":          "public.outbox_events",
		"slot.name":                   b.name,
		"publication.name":            b.name,
		"publication.autocreate.mode": "disabled",
		"snapshot.mode":               "no_data",
		"key.converter":               "org.apache.kafka.connect.storage.StringConverter",
		// The payload is bytes, and is to arrive as it is.
		"value.converter":                           "io.debezium.converters.BinaryDataConverter",
		"transforms":                                "outbox",
		"transforms.outbox.type":                    "io.debezium.transforms.outbox.EventRouter",
		"transforms.outbox.table.field.event.id":    "event_id",
		"transforms.outbox.table.field.event.key":   "aggregate_id",
		"transforms.outbox.table.field.event.type":  "event_type",
		"transforms.outbox.route.by.field":          "topic",
		"transforms.outbox.route.topic.replacement": "${routedByValue}",
	}
	maps.Copy(config, tuned)
	return config, nil
}
