package main

import (
	"bytes"
	"context"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// uuidRaw is the raw loop for the UUID table. Its cursor would miss late commits, and it finds the key without parsing JSON.
func uuidRaw(ctx context.Context, b *bed, s settings, topic string, n int) error {
	reader, err := pgx.Connect(ctx, b.url)
	if err != nil {
		return err
	}
	defer func() { _ = reader.Close(context.WithoutCancel(ctx)) }()
	marker, err := pgx.Connect(ctx, b.url)
	if err != nil {
		return err
	}
	defer func() { _ = marker.Close(context.WithoutCancel(ctx)) }()
	// On the smaller table, the planner might scan all rows for each batch.
	if _, err := marker.Exec(ctx, "SET enable_seqscan = off"); err != nil {
		return err
	}
	at, id := time.Unix(0, 0), pgtype.UUID{Valid: true}
	read := func(ctx context.Context, _ int64) ([]*rawRow, error) {
		rows, err := reader.Query(ctx, `SELECT occurred_on, id, type, content FROM outbox_message
			WHERE processed_on IS NULL AND (occurred_on, id) > ($1, $2) ORDER BY occurred_on, id LIMIT $3`, at, id, ceilingBatch)
		if err != nil {
			return nil, err
		}
		return pgx.CollectRows(rows, func(row pgx.CollectableRow) (*rawRow, error) {
			var eventType string
			var content []byte
			err := row.Scan(&at, &id, &eventType, &content)
			_, key, _ := bytes.Cut(content, []byte(`"orderId":"`))
			key, _, _ = bytes.Cut(key, []byte(`"`))
			r := raw(0, id.String(), eventType, "", string(key), content)
			r.uuid, r.rec.Headers = id, r.rec.Headers[:5] // this table has no row headers
			return r, err
		})
	}
	mark := func(ctx context.Context, rows []*rawRow) error {
		ids := make([]pgtype.UUID, len(rows))
		for i, r := range rows {
			ids[i] = r.uuid
		}
		_, err := marker.Exec(ctx, "UPDATE outbox_message SET processed_on = now() WHERE id = ANY ($1)", ids)
		return err
	}
	return rawLoop(ctx, s, topic, n, read, mark)
}
