package main

import (
	"os"
	"testing"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer/consumertest"
	"github.com/postrider/postrider/outbox"
)

func TestOrderIsInvoicedOnce(t *testing.T) {
	if os.Getenv("TEST_DATABASE_URL") == "" {
		t.Skip("set TEST_DATABASE_URL")
	}
	ctx, no := t.Context(), outbox.NewID()
	pool, err := pgxpool.New(ctx, os.Getenv("TEST_DATABASE_URL"))
	require.NoError(t, err)
	defer pool.Close()
	require.NoError(t, createTables(ctx, pool))

	require.NoError(t, placeOrder(ctx, pool, no))
	consumertest.Drain(t, newConsumer(pool), outbox.Options{})

	var issued, recorded int
	require.NoError(t, pool.QueryRow(ctx, `SELECT count(*), count(*) FILTER (WHERE i.id = o.invoice)
		FROM invoices i JOIN orders o ON o.no = i.order_no WHERE o.no = $1`, no).Scan(&issued, &recorded))
	require.Equal(t, 1, issued)
	require.Equal(t, 1, recorded)
}
