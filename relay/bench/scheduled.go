package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	relay "github.com/postrider/postrider/relay/internal/run"
)

// waitingRows describes the scheduled events in a table.
type waitingRows struct {
	name   string
	idStep int  // 0 for no rows; above 1, the ids in between are missing, as after sent rows were pruned
	index  bool // the one that doctor offers
}

// schedulingOutboxes are the kinds of outbox that -only selects. The default polls Postrider's own table.
var schedulingOutboxes = map[string]func(*config.Config){
	"":          func(*config.Config) {},
	"companion": func(c *config.Config) { c.Outbox.OrderBy = "id" },
	"log-only": func(c *config.Config) {
		c.Relay.Source, c.Relay.AfterSend, c.Relay.Snapshot = "tail", "leave", "initial"
	},
}

// scheduled measures the latency of ordinary events while -events scheduled ones wait.
func scheduled(ctx context.Context, s settings) error {
	if schedulingOutboxes[s.only] == nil {
		return fmt.Errorf("-only must be companion or log-only, got %q", s.only)
	}
	tables := []waitingRows{{name: "none"}, {name: "consecutive ids", idStep: 1}}
	if s.only == "" {
		tables = append(tables, waitingRows{name: "ids with gaps", idStep: 3})
	}
	if s.only == "companion" || s.only == "" && !strings.HasPrefix(s.database, "postgres") {
		tables = append(tables, waitingRows{name: "ids with gaps, indexed", idStep: 3, index: true})
	}
	var base time.Duration
	for _, w := range tables {
		l, err := latencyOf(ctx, s, w.carry)
		if err != nil {
			return err
		}
		if base == 0 {
			base = l.p50
		}
		fmt.Printf("%-24s p50 %9s  p99 %9s  p50 %.2f x none\n", w.name, l.p50, l.p99, float64(l.p50)/float64(base))
	}
	return nil
}

// carry fills the table, starts a relay, and is ready once that has sent an event from behind the scheduled ones.
func (w waitingRows) carry(ctx context.Context, b *bed, s settings, ready func()) error {
	topic, remove, err := newTopic(ctx, s.kafka, "scheduled")
	if err != nil {
		return err
	}
	defer remove()
	if err := w.fill(ctx, b, s); err != nil {
		return err
	}
	cfg := productConfig(b, s)
	schedulingOutboxes[s.only](cfg)
	e := outbox.Event{ID: outbox.NewID(), AggregateType: "Order", AggregateID: "first", Type: "OrderCreated", Topic: topic}
	if err := b.commit(ctx, outbox.New(b.dialect, outbox.Options{}), e); err != nil {
		return err
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(s.kafka), kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	if err != nil {
		return err
	}
	go func() {
		for ctx.Err() == nil && client.PollFetches(ctx).NumRecords() == 0 {
			time.Sleep(100 * time.Millisecond)
		}
		client.Close()
		ready()
	}()
	return relay.Run(ctx, relay.Options{Config: cfg, Logger: warnings()})
}

func (w waitingRows) fill(ctx context.Context, b *bed, s settings) error {
	if w.idStep == 0 {
		return nil
	}
	const columns = "INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type, payload, next_retry_at) "
	var statements []string
	if b.dialect == outbox.Postgres {
		statements = []string{fmt.Sprintf(columns+`OVERRIDING SYSTEM VALUE SELECT %d * n, 's' || n, 'Order', 'ORD-' || n, 'Reminder',
			convert_to(repeat('x', %d), 'UTF8'), now() + interval '1 day' + n * interval '1 second' FROM generate_series(1, %d) n`, w.idStep, s.size, s.events),
			"SELECT setval(pg_get_serial_sequence('outbox_events', 'id'), max(id)) FROM outbox_events"}
	}
	if b.dialect == outbox.SQLite {
		statements = []string{fmt.Sprintf(`WITH RECURSIVE g (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM g WHERE n < %d) `+columns+`SELECT %d * n, 's' || n, 'Order',
			'ORD-' || n, 'Reminder', zeroblob(%d), strftime('%%Y-%%m-%%dT%%H:%%M:%%fZ', 'now', (86400 + n) || ' seconds') FROM g`, s.events, w.idStep, s.size)}
	}
	for from := 1; (b.dialect == outbox.MySQL || b.dialect == outbox.MariaDB) && from <= s.events; from += 1000 {
		statements = append(statements, fmt.Sprintf(columns+`WITH RECURSIVE g (n) AS (SELECT %d UNION ALL SELECT n + 1 FROM g WHERE n < %d)
			SELECT %d * n, CONCAT('s', n), 'Order', CONCAT('ORD-', n), 'Reminder', REPEAT('x', %d), UTC_TIMESTAMP(6) + INTERVAL 86400 + n SECOND FROM g`,
			from, min(from+999, s.events), w.idStep, s.size))
	}
	if w.index && b.dialect == outbox.SQLite {
		statements = append(statements, `CREATE INDEX postrider_scheduled ON outbox_events (status, CASE
			WHEN next_retry_at GLOB '????-[01][0-9]-[0-3][0-9]T??:??:??.???Z' OR next_retry_at GLOB '????-[01][0-9]-[0-3][0-9] ??:??:??' THEN next_retry_at
			WHEN next_retry_at IS NOT NULL THEN '' END)`)
	} else if w.index && s.only == "companion" {
		statements = append(statements, "CREATE INDEX postrider_due ON outbox_events (status, next_retry_at)")
	} else if w.index {
		statements = append(statements, "CREATE INDEX postrider_scheduled ON outbox_events (status, next_retry_at, id)")
	}
	for _, statement := range statements {
		if _, err := b.db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	return b.vacuum(ctx)
}
