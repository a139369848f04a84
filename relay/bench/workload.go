package main

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
)

// orderPayload returns the JSON of the nth event, which is the same in every run. Its ids, amounts and length vary, so it
// compresses no better than a service's events do. The average length is about size.
func orderPayload(n, size int) []byte {
	r := rand.New(rand.NewPCG(uint64(n), 0))
	body := fmt.Appendf(nil, `{"order_id":%d,"customer":"%016x","currency":%q,"total":%d.%02d,"items":[`,
		n, r.Uint64(), []string{"EUR", "USD", "GBP", "JPY"}[r.IntN(4)], r.IntN(2000), r.IntN(100))
	const itemBytes = 56
	for length := size/2 + r.IntN(size+1) - itemBytes/2; ; body = append(body, ',') {
		body = fmt.Appendf(body, `{"sku":"%012x","quantity":%d,"price":%d.%02d}`, r.Uint64()>>16, 1+r.IntN(9), r.IntN(500), r.IntN(100))
		if len(body) >= length {
			return append(body, "]}"...)
		}
	}
}

func orderKey(n, keys int) string { return fmt.Sprintf("ORD-%d", n%keys) }

// insertHead begins the INSERT of an order event. The topic is also the aggregate type, for tables without a topic column.
const insertHead = "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, headers"

// commitEach writes a backlog as services do, with one event in each transaction.
func (b *tailBed) commitEach(ctx context.Context) error {
	write := b.commitEachMySQL
	if b.dialect == outbox.Postgres {
		write = b.commitEachPostgres
	}
	if err := write(ctx); err != nil {
		return fmt.Errorf("write the backlog: %w", err)
	}
	return b.vacuum(ctx)
}

// commitEachPostgres commits in a procedure and does not wait for the disk. That leaves the same log, much sooner.
func (b *tailBed) commitEachPostgres(ctx context.Context) error {
	columns, values := ", topic", `convert_to(payloads[i], 'UTF8'), '{"source":"bench"}', topics[i]`
	if b.article {
		columns, values = "", `payloads[i]::jsonb, '{"source":"bench"}'`
	}
	_, err := b.db.ExecContext(ctx, `CREATE PROCEDURE commit_each(topics text[], keys text[], payloads text[]) LANGUAGE plpgsql AS $$
		BEGIN FOR i IN 1 .. cardinality(keys) LOOP
			`+insertHead+columns+`) VALUES (gen_random_uuid(), topics[i], keys[i], 'OrderCreated', `+values+`);
			SET LOCAL synchronous_commit = off;
			COMMIT;
		END LOOP; END $$`)
	if err != nil {
		return err
	}
	const chunk = 100 // PostgreSQL finds an element of a text array by walking it.
	for from := 0; from < b.s.events && err == nil; from += chunk {
		var topics, keys, payloads []string
		for n := from; n < min(from+chunk, b.s.events); n++ {
			keys, payloads = append(keys, orderKey(n, b.s.keys)), append(payloads, string(orderPayload(n, b.s.size)))
			topics = append(topics, b.topicOf(keys[len(keys)-1]))
		}
		_, err = b.db.ExecContext(ctx, "CALL commit_each($1, $2, $3)", topics, keys, payloads)
	}
	return err
}

// commitEachMySQL uses many connections, so that commits share their flushes.
func (b *tailBed) commitEachMySQL(ctx context.Context) error {
	const writers = 96
	b.db.SetMaxIdleConns(writers)
	defer b.db.SetMaxIdleConns(idleConns)
	g, ctx := errgroup.WithContext(ctx)
	for first := range writers {
		g.Go(func() (err error) {
			for n := first; n < b.s.events && err == nil; n += writers {
				if b.article {
					err = b.insertArticleOrder(ctx, n, b.topic)
				} else {
					err = b.insertOrders(ctx, b.db, n, n+1)
				}
			}
			return err
		})
	}
	return g.Wait()
}

// insertArticleOrder inserts the nth event into the table of the preset article-mysql.
func (b *tailBed) insertArticleOrder(ctx context.Context, n int, topic string) error {
	_, err := b.db.ExecContext(ctx, `INSERT INTO outbox_event (event_id, aggregate_type, aggregate_id, event_type, topic, payload, created_at, updated_at)
		VALUES (?, ?, ?, 'OrderCreated', ?, ?, NOW(), NOW())`, outbox.NewID(), topic, orderKey(n, b.s.keys), topic, string(orderPayload(n, b.s.size)))
	return err
}

// pendOrders writes the same events in one transaction. Relays that are running then get the whole backlog at its commit.
// A poller cannot tell how many transactions wrote it.
func (b *tailBed) pendOrders(ctx context.Context) (*sql.Tx, error) {
	tx, err := b.db.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	const chunk = 500
	for from := 0; from < b.s.events; from += chunk {
		if err := b.insertOrders(ctx, tx, from, min(from+chunk, b.s.events)); err != nil {
			_ = tx.Rollback()
			return nil, err
		}
	}
	return tx, nil
}

// insertOrders inserts the events numbered from up to, but not including, end.
func (b *tailBed) insertOrders(ctx context.Context, to execer, from, end int) error {
	var rows []string
	var args []any
	for n := from; n < end; n++ {
		row := "(?, ?, ?, 'OrderCreated', ?, ?, ?)"
		if at := len(args); b.dialect == outbox.Postgres {
			row = fmt.Sprintf("($%d, $%d, $%d, 'OrderCreated', $%d, $%d, $%d)", at+1, at+2, at+3, at+4, at+5, at+6)
		}
		rows = append(rows, row)
		args = append(args, outbox.NewID(), b.topic, orderKey(n, b.s.keys), orderPayload(n, b.s.size), `{"source":"bench"}`, b.topic)
	}
	_, err := to.ExecContext(ctx, insertHead+", topic) VALUES "+strings.Join(rows, ", "), args...)
	return err
}
