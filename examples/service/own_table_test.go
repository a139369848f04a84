package main

import (
	"os"
	"regexp"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
)

func TestGuide_WriterFillsTheTableThatItsReferenceShows(t *testing.T) {
	t.Parallel()
	ctx, pool := t.Context(), newPool(t)
	page, err := os.ReadFile("../../docs/reference/go.md")
	require.NoError(t, err)
	_, err = pool.Exec(ctx, string(regexp.MustCompile(`CREATE TABLE[^;]+`).Find(page)))
	require.NoError(t, err)

	options := outbox.Options{
		Table: "outbox_message",
		Columns: outbox.Columns{
			EventID: "id", AggregateID: "order_no", EventType: "type", Payload: "body",
			AggregateType: outbox.Omit, Topic: outbox.Omit, MessageKey: outbox.Omit, Headers: outbox.Omit,
		},
		EventIDType: outbox.UUID,
		PayloadType: outbox.JSONB,
		Set:         map[string]string{"created_at": "now()"},
	}
	event := outbox.Event{ID: outbox.NewID(), AggregateType: "Order", AggregateID: "42", Type: "OrderPlaced", Payload: []byte(`{"sku":"TEA"}`)}
	write := func() error {
		return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return outboxpgx.New(options).Write(ctx, tx, event) })
	}
	require.NoError(t, write())

	var row []string
	require.NoError(t, pool.QueryRow(ctx, `SELECT ARRAY[id::text, order_no, type, body->>'sku'] FROM outbox_message`).Scan(&row))
	require.Equal(t, []string{event.ID, "42", "OrderPlaced", "TEA"}, row)
	require.ErrorIs(t, write(), outbox.ErrDuplicateEvent)

	event.Topic = "orders"
	var invalid *outbox.ValidationError
	require.ErrorAs(t, write(), &invalid)
}
