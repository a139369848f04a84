package main

import (
	"context"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/postrider/postrider/outbox"
)

type OrderChanged struct {
	No      string  `json:"no"`
	Invoice *string `json:"invoice"`
	Note    string  `json:"note"`
}

func (o OrderChanged) OutboxEvent() outbox.Event {
	return outbox.Event{AggregateType: "Order", AggregateID: o.No, Type: "OrderChanged"}
}

func addNote(ctx context.Context, tx pgx.Tx, no, note string) error {
	o := OrderChanged{No: no}
	if err := tx.QueryRow(ctx, `SELECT invoice, note FROM orders WHERE no = $1 FOR UPDATE`, no).Scan(&o.Invoice, &o.Note); err != nil {
		return err
	}
	o.Note += note
	if _, err := tx.Exec(ctx, `UPDATE orders SET note = $2 WHERE no = $1`, no, o.Note); err != nil {
		return err
	}
	return writer.WriteJSON(ctx, tx, o)
}

func deleteOrder(ctx context.Context, tx pgx.Tx, no string) error {
	deleted, err := tx.Exec(ctx, `DELETE FROM orders WHERE no = $1`, no) // This takes the lock.
	if err != nil || deleted.RowsAffected() == 0 {
		return err
	}
	return writer.Write(ctx, tx, outbox.Event{AggregateType: "Order", AggregateID: no, Type: "OrderDeleted", Payload: []byte(`{}`)})
}

func TestGuide_ConcurrentChangesAreWrittenInTheOrderOfTheirCommits(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), newPool(t)
	require.NoError(t, placeOrder(ctx, pool, "o-1"))
	var requests errgroup.Group
	for range 4 {
		requests.Go(func() error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return addNote(ctx, tx, "o-1", "x") })
		})
	}
	require.NoError(t, requests.Wait())
	for range 2 {
		require.NoError(t, pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return deleteOrder(ctx, tx, "o-1") }))
	}

	var events []string
	require.NoError(t, pool.QueryRow(ctx, `SELECT array_agg(coalesce(payload ->> 'note', event_type) ORDER BY id)
		FROM outbox_events`).Scan(&events))
	require.Equal(t, []string{"OrderPlaced", "x", "xx", "xxx", "xxxx", "OrderDeleted"}, events)
}
