package main

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
)

// waitingRows describes the scheduled events in a table.
type waitingRows struct {
	name   string
	idStep int  // 0 for no rows; above 1, the ids in between are missing, as after sent rows were pruned
	index  bool // the one that doctor offers
}

// scheduled measures the latency of ordinary events while -events scheduled ones wait.
func scheduled(ctx context.Context, s settings) error {
	tables := []waitingRows{{name: "none"}, {name: "consecutive ids", idStep: 1}, {name: "ids with gaps", idStep: 3}}
	if name := scheme(s.database); name == "mysql" || name == "mariadb" {
		tables = append(tables, waitingRows{name: "ids with gaps, indexed", idStep: 3, index: true})
	}
	var base time.Duration
	for _, w := range tables {
		if s.only != "" && w.idStep > 0 && w.name != s.only {
			continue
		}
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
	if err := b.fill(ctx, 1, s.size, 1, topic); err != nil {
		return err
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return carryHere(ctx, b, s, func() {}) })
	g.Go(func() error {
		for status := ""; status != "SENT"; time.Sleep(100 * time.Millisecond) {
			if err := b.db.QueryRowContext(ctx, "SELECT status FROM outbox_events ORDER BY id DESC LIMIT 1").Scan(&status); err != nil {
				return err
			}
		}
		ready()
		return nil
	})
	return g.Wait()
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
	for from := 1; b.dialect != outbox.Postgres && from <= s.events; from += 1000 {
		statements = append(statements, fmt.Sprintf(columns+`WITH RECURSIVE g (n) AS (SELECT %d UNION ALL SELECT n + 1 FROM g WHERE n < %d)
			SELECT %d * n, CONCAT('s', n), 'Order', CONCAT('ORD-', n), 'Reminder', REPEAT('x', %d), UTC_TIMESTAMP(6) + INTERVAL 86400 + n SECOND FROM g`,
			from, min(from+999, s.events), w.idStep, s.size))
	}
	if w.index {
		statements = append(statements, "CREATE INDEX postrider_scheduled ON outbox_events (status, next_retry_at, id)")
	}
	for _, statement := range statements {
		if _, err := b.db.ExecContext(ctx, statement); err != nil {
			return fmt.Errorf("fill: %w", err)
		}
	}
	return nil
}
