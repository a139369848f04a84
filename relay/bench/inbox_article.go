package main

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"

	"github.com/twmb/franz-go/pkg/kgo"
)

// processedEvents is the article's table of consumed events. Its key is the event id alone, so it serves one group.
const processedEvents = `CREATE TABLE processed_events (
	event_id VARCHAR(64) PRIMARY KEY,
	consumer_group VARCHAR(128) NOT NULL,
	processed_at TIMESTAMP NOT NULL DEFAULT NOW()
)`

// articleReader is the consumer of the article about PostgreSQL in our words: one event after the other, it looks
// whether the event was consumed, does the work, notes the event, commits, and commits the offset.
func articleReader(ctx context.Context, p *points, m *meter) error {
	if _, err := p.db.ExecContext(ctx, processedEvents); err != nil {
		return err
	}
	cl, err := p.member(kgo.DisableAutoCommit())
	if err != nil {
		return err
	}
	defer cl.Close()
	look := p.bind("SELECT 1 FROM processed_events WHERE event_id = $1 AND consumer_group = $2")
	note := p.bind("INSERT INTO processed_events (event_id, consumer_group) VALUES ($1, $2)")
	for {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if err := p.applyLooking(ctx, look, note, r.Value); err != nil {
				return err
			}
			if err := cl.CommitRecords(ctx, r); err != nil {
				return err
			}
			if m.note(); m.applied() == m.n {
				return nil
			}
		}
	}
}

// applyLooking is one event's transaction.
func (p *points) applyLooking(ctx context.Context, look, note string, payload []byte) error {
	var o order
	if err := json.Unmarshal(payload, &o); err != nil {
		return err
	}
	tx, err := p.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	var one int
	switch err := tx.QueryRowContext(ctx, look, o.EventID, p.group()).Scan(&one); {
	case err == nil:
		return tx.Commit() // it was consumed
	case !errors.Is(err, sql.ErrNoRows):
		return err
	}
	if err := p.earn(ctx, tx, payload); err != nil {
		return err
	}
	if _, err := tx.ExecContext(ctx, note, o.EventID, p.group()); err != nil {
		return err
	}
	return tx.Commit()
}

// member is a raw client in the group.
func (p *points) member(more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(p.s.kafka), kgo.ConsumerGroup(p.group()), kgo.ConsumeTopics(p.topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart())}, more...)...)
}
