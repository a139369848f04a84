package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/postrider/postrider/outbox"
)

// The overview is last, because it starts queries that outlast the request.
var measuredPages = []struct{ name, path, want string }{
	{"audit", "/audit", "benchmark reason"},
	{"events", "/events", "OrderCreated"},
	{"events, dead", "/events?status=DEAD", "dead-"},
	{"events, one key", "/events?key=ORD-1", "OrderCreated"},
	{"events, no match", "/events?key=Absent", "Absent"},
	{"event, sent", "/event?id=sent", "matches the row"},
	{"event, blocked", "/event?id=blocked-1", "dead-1"},
	{"event, dead", "/event?id=dead-1", "blocked-1"},
	{"search, one key", "/search?q=ORD-1", "OrderCreated"},
	{"failures", "/failures", "PAYLOAD_INVALID"},
	{"consumers", "/consumers", "<h1>"},
	{"count for retry", "/actions/retry?status=DEAD", `id="confirm"`},
	{"count for replay", "/actions/replay?id=sent", `id="confirm"`},
	{"overview", "/", `id="health"`},
}

const wholeOverview = "overview, all parts"

// consolePages times each page on a table of -kept rows and on one a tenth that size.
func consolePages(ctx context.Context, s settings) error {
	if s.kept < 100 || s.rounds < 1 {
		return errors.New("-kept must be at least 100, and -rounds at least 1")
	}
	tenth := s
	tenth.kept /= 10
	return withOpsBed(ctx, tenth, func(small opsBed, ctx context.Context) error {
		return withOpsBed(ctx, s, func(large opsBed, ctx context.Context) error { return comparePages(ctx, small, large) })
	})
}

func comparePages(ctx context.Context, small, large opsBed) error {
	if small.dialect != outbox.Postgres {
		return errors.New("pages are measured on PostgreSQL only")
	}
	beds := []opsBed{small, large}
	for _, b := range beds {
		began := time.Now()
		if err := b.fillForPages(ctx); err != nil {
			return err
		}
		fmt.Printf("prepared %d rows in %.0f s\n", b.s.kept, time.Since(began).Seconds())
	}
	millis := []map[string][]float64{{}, {}}
	for range small.s.rounds {
		for i, b := range beds {
			if err := b.timePages(ctx, millis[i]); err != nil {
				return err
			}
		}
	}
	fmt.Printf("\n%-20s %12d %12d %7s\n", "rows", small.s.kept, large.s.kept, "ratio")
	report := func(name string) {
		before, after := median(millis[0][name]), median(millis[1][name])
		fmt.Printf("%-20s %9.1f ms %9.1f ms %7.2f\n", name, before, after, after/before)
	}
	for _, page := range measuredPages {
		report(page.name)
	}
	report(wholeOverview)
	return nil
}

// fillForPages writes -kept sent rows, and then what the pages need to have something to show.
func (b opsBed) fillForPages(ctx context.Context) error {
	if _, err := b.measure(ctx, 1, "schema", "apply", "--only", "audit"); err != nil {
		return err
	}
	// Building the index afterwards is much faster than inserting random ids into it.
	if _, err := b.db.ExecContext(ctx, "ALTER TABLE outbox_events DROP CONSTRAINT outbox_events_event_id_key"); err != nil {
		return err
	}
	if err := b.fillSent(ctx, b.s.kept, b.s.size, b.s.keys, b.topic); err != nil {
		return err
	}
	if _, err := b.db.ExecContext(ctx, "ALTER TABLE outbox_events ADD CONSTRAINT outbox_events_event_id_key UNIQUE (event_id)"); err != nil {
		return err
	}
	for _, rows := range []string{
		`'dead-' || g, 'BAD-' || g, 'DEAD', 'infinity', 'PAYLOAD_INVALID: no total' FROM generate_series(0, 100) g`,
		`'blocked-' || g, 'BAD-' || g, 'NEW', NULL, NULL FROM generate_series(1, 100) g`,
		`'sent', 'ORD-1', 'NEW', NULL, NULL`,
	} {
		if _, err := b.db.ExecContext(ctx, `INSERT INTO outbox_events
			(topic, aggregate_type, event_type, payload, event_id, aggregate_id, status, next_retry_at, last_error)
			SELECT $1, 'Order', 'OrderCreated', '{}', `+rows, b.topic); err != nil {
			return err
		}
	}
	if _, err := b.measure(ctx, 1, "events", "retry", "dead-0", "--reason", "benchmark reason"); err != nil {
		return err
	}
	_, err := b.measure(ctx, 1, "run", "--until-drained")
	return err
}

// timePages requests each page once from a new relay, which has nothing cached.
func (b opsBed) timePages(ctx context.Context, millis map[string][]float64) error {
	c, err := b.startConsole(ctx)
	if err != nil {
		return err
	}
	defer c.stop()
	var began time.Time
	record := func(name string) { millis[name] = append(millis[name], time.Since(began).Seconds()*1000) }
	for _, page := range measuredPages {
		began = time.Now()
		if _, err := c.get(ctx, page.path, page.want); err != nil {
			return err
		}
		record(page.name)
	}
	err = c.awaitOverview(ctx)
	record(wholeOverview)
	return err
}
