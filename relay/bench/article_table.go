package main

import (
	"context"
	"database/sql"
	"fmt"
	"strings"

	"github.com/postrider/postrider/outbox"
)

// articleTable is an article's table and the statements of its relay.
type articleTable struct {
	table  string
	create string
	insert string // waiting events: from, to, keys, topic, payload
	skip   string // makes the first rows sent: how many
	mark   string
	claim  func(ctx context.Context, db *sql.DB) ([]articleRow, error)
}

// How the relays find events to claim.
const (
	findPostgres = `SELECT id FROM outbox_events WHERE status IN ('NEW', 'FAILED') AND next_retry_at <= NOW()
		ORDER BY id FOR UPDATE SKIP LOCKED LIMIT 10`
	findMySQL = `SELECT id, event_id, aggregate_id, payload FROM outbox_event
		WHERE status = 'PENDING' AND (next_retry_at IS NULL OR next_retry_at <= NOW())
		ORDER BY id LIMIT 100 FOR UPDATE SKIP LOCKED`
)

func articleTableOf(d outbox.Dialect) articleTable {
	if d == outbox.Postgres {
		return articlePostgres
	}
	return articleMySQL
}

// articlePostgres is the table of the article about PostgreSQL, which takes ten events at a time.
var articlePostgres = articleTable{
	table: "outbox_events",
	create: `CREATE TABLE outbox_events (
			id BIGSERIAL PRIMARY KEY,
			event_id VARCHAR(64) NOT NULL UNIQUE,
			aggregate_type VARCHAR(64) NOT NULL,
			aggregate_id VARCHAR(64) NOT NULL,
			event_type VARCHAR(128) NOT NULL,
			payload JSONB NOT NULL,
			headers JSONB,
			status VARCHAR(16) NOT NULL DEFAULT 'NEW',
			retry_count INT NOT NULL DEFAULT 0,
			next_retry_at TIMESTAMP NOT NULL DEFAULT NOW(),
			created_at TIMESTAMP NOT NULL DEFAULT NOW(),
			sent_at TIMESTAMP NULL
		);
		CREATE INDEX idx_outbox_status_next_retry ON outbox_events (status, next_retry_at, id)`,
	insert: `INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type, payload, headers)
		SELECT g, gen_random_uuid()::text, 'Order', 'ORD-' || (g % $3), 'OrderCreated', $5::jsonb, '{"source":"bench"}'
		FROM generate_series($1::int, $2::int) g WHERE $4::text <> ''`,
	skip:  "UPDATE outbox_events SET status = 'SENT', sent_at = NOW() WHERE status <> 'SENT' AND id <= $1",
	mark:  "UPDATE outbox_events SET status = 'SENT', sent_at = NOW() WHERE id = $1",
	claim: claimPostgres,
}

// articleMySQL is the table of the article about MySQL, which takes a hundred.
var articleMySQL = articleTable{
	table: "outbox_event",
	create: `CREATE TABLE outbox_event (
			id BIGINT PRIMARY KEY AUTO_INCREMENT,
			event_id VARCHAR(64) NOT NULL,
			aggregate_type VARCHAR(64) NOT NULL,
			aggregate_id VARCHAR(64) NOT NULL,
			event_type VARCHAR(128) NOT NULL,
			topic VARCHAR(128) NOT NULL,
			message_key VARCHAR(128) DEFAULT NULL,
			payload JSON NOT NULL,
			status VARCHAR(32) NOT NULL DEFAULT 'PENDING',
			retry_count INT NOT NULL DEFAULT 0,
			next_retry_at DATETIME DEFAULT NULL,
			sent_at DATETIME DEFAULT NULL,
			created_at DATETIME NOT NULL,
			updated_at DATETIME NOT NULL,
			UNIQUE KEY uk_event_id (event_id),
			KEY idx_publish_scan (status, next_retry_at, id),
			KEY idx_aggregate (aggregate_type, aggregate_id)
		)`,
	insert: `INSERT INTO outbox_event (id, event_id, aggregate_type, aggregate_id, event_type, topic, payload, created_at, updated_at)
		WITH RECURSIVE g (n) AS (SELECT ? UNION ALL SELECT n + 1 FROM g WHERE n < ?)
		SELECT n, UUID(), 'Order', CONCAT('ORD-', n % ?), 'OrderCreated', ?, ?, NOW(), NOW() FROM g`,
	skip:  "UPDATE outbox_event SET status = 'SENT', sent_at = NOW(), updated_at = NOW() WHERE status <> 'SENT' AND id <= ?",
	mark:  "UPDATE outbox_event SET status = 'SENT', sent_at = NOW(), updated_at = NOW() WHERE id = ?",
	claim: claimMySQL,
}

// stock writes the backlog.
func (t articleTable) stock(ctx context.Context, b *bed, s settings, topic string) error {
	body := `{"note":"` + strings.Repeat("x", max(s.size-11, 0)) + `"}`
	const chunk = 1000 // where MySQL and MariaDB end a recursive query
	for from := 1; from <= s.events; from += chunk {
		if _, err := b.db.ExecContext(ctx, t.insert, from, min(from+chunk-1, s.events), s.keys, topic, body); err != nil {
			return fmt.Errorf("fill the baseline table: %w", err)
		}
	}
	return nil
}

// claimPostgres is one statement in a transaction.
func claimPostgres(ctx context.Context, db *sql.DB) ([]articleRow, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = tx.Rollback() }()
	claimed, err := scanArticle(tx.QueryContext(ctx, "WITH cte AS ("+findPostgres+`)
		UPDATE outbox_events o SET status = 'SENDING' FROM cte WHERE o.id = cte.id
		RETURNING o.id, o.event_id, o.aggregate_id, o.payload`))
	if err != nil {
		return nil, err
	}
	return claimed, tx.Commit()
}

// claimMySQL reads and then writes the state, in one statement for all: row by row would be slower.
func claimMySQL(ctx context.Context, db *sql.DB) ([]articleRow, error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = tx.Rollback() }()
	claimed, err := scanArticle(tx.QueryContext(ctx, findMySQL))
	if err != nil || len(claimed) == 0 {
		return nil, err
	}
	ids := make([]any, len(claimed))
	for i, r := range claimed {
		ids[i] = r.id
	}
	in := strings.TrimSuffix(strings.Repeat("?,", len(ids)), ",")
	_, err = tx.ExecContext(ctx, "UPDATE outbox_event SET status = 'PROCESSING', updated_at = NOW() WHERE id IN ("+in+")", ids...)
	if err != nil {
		return nil, err
	}
	return claimed, tx.Commit()
}

// scanArticle takes the answer of a query.
func scanArticle(rows *sql.Rows, err error) ([]articleRow, error) {
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	var out []articleRow
	for rows.Next() {
		var r articleRow
		if err := rows.Scan(&r.id, &r.eventID, &r.key, &r.payload); err != nil {
			return nil, err
		}
		out = append(out, r)
	}
	return out, rows.Err()
}
