package librarytest

import (
	"database/sql"
	"testing"
	"testing/fstest"

	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/payload/catalog"
)

func TestTransform_RejectsBeforeTheInsert(t *testing.T) {
	t.Parallel()
	db, err := sql.Open("sqlite", ":memory:")
	require.NoError(t, err)
	defer func() { _ = db.Close() }()
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer func() { _ = tx.Rollback() }()
	_, err = tx.ExecContext(t.Context(), "CREATE TABLE outbox_events (event_id UNIQUE, aggregate_type, aggregate_id, event_type, topic, message_key, payload, headers)")
	require.NoError(t, err)
	const order = `{"id":"order-123456"}`
	schemas, err := catalog.LoadFS(fstest.MapFS{"Order.json": {Data: []byte(`{"properties":{"id":{"type":"string"}}}`)}})
	require.NoError(t, err)
	writer := outbox.New(outbox.SQLite, outbox.Options{Transforms: []outbox.Transform{schemas.Transform}})
	event := func(payload string) outbox.Event {
		return outbox.Event{AggregateType: "Order", AggregateID: "1", Type: "Order", Payload: []byte(payload)}
	}

	var invalid *catalog.ValidationError
	require.ErrorAs(t, writer.Write(t.Context(), tx, event(order), event(`{"id":1}`)), &invalid)
	require.Equal(t, "$.id", invalid.Path)
	require.NoError(t, writer.Write(t.Context(), tx, event(order)))
	var stored string
	require.NoError(t, tx.QueryRowContext(t.Context(), "SELECT group_concat(payload) FROM outbox_events").Scan(&stored))
	require.Equal(t, order, stored)
}
