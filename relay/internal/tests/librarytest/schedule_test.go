package librarytest

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
	"github.com/postrider/postrider/outbox/outboxtest"
)

func reminders() []outbox.Event {
	at := time.Now().Add(time.Hour).Truncate(time.Second).Add(time.Nanosecond)
	return []outbox.Event{
		{AggregateType: "Order", AggregateID: "o-71", Type: "Reminder", NotBefore: at},
		{AggregateType: "Order", AggregateID: "o-71", Type: "OrderCreated"},
	}
}

func TestNotBefore_IsNeverEarlyInAnySessionZone(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		setZone, instant := "SET time_zone = '-09:00'", "TIMESTAMP NULL"
		switch b.dialect {
		case outbox.Postgres:
			setZone, instant = "SET LOCAL TIME ZONE 'America/Anchorage'", "TIMESTAMPTZ(0)"
		case outbox.SQLite:
			setZone = "SELECT 1"
		}
		b.exec(t, "CREATE TABLE mapped (event_id VARCHAR(64), aggregate_type TEXT, aggregate_id TEXT, event_type TEXT, payload TEXT, send_at "+instant+")")
		mapped := outbox.Options{Table: "mapped", PayloadType: outbox.Text,
			Columns: outbox.Columns{Topic: outbox.Omit, MessageKey: outbox.Omit, Headers: outbox.Omit, NextRetryAt: "send_at"}}
		for _, options := range []outbox.Options{{}, mapped} {
			events := reminders()
			for i := range events { // The rows are read back by id, and a generated one would sort by its due time.
				events[i].ID = outbox.NewID()
			}
			b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
				_, err := tx.ExecContext(ctx, setZone)
				require.NoError(t, err)
				require.NoError(t, outbox.New(b.dialect, options).Write(ctx, tx, events...))
				if b.dialect == outbox.MySQL || b.dialect == outbox.MariaDB {
					_, err = tx.ExecContext(ctx, "SET time_zone = '+05:00'")
					require.NoError(t, err)
				}
				table := outboxtest.Table{Dialect: b.dialect, Options: options, OrderBy: "event_id"}
				table.Require(t, tx, events...)
				table.ReadNotBefore, events[0].NotBefore = true, events[0].NotBefore.Add(time.Second)
				require.Contains(t, outboxtest.Diff(table.Events(t, tx), events...), "NotBefore is")
			})
		}
	})
}

func TestNotBefore_WithPgx(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t)
		conn, err := b.Conn(t.Context())
		require.NoError(t, err)
		defer conn.Close()
		events := reminders()
		_ = conn.Raw(func(driver any) error {
			raw, ok := driver.(interface{ Conn() *pgx.Conn })
			if !ok {
				t.Skip("the driver is not pgx")
			}
			var batch pgx.Batch
			require.NoError(t, outboxpgx.New(outbox.Options{}).Queue(t.Context(), &batch, events...))
			require.NoError(t, raw.Conn().SendBatch(t.Context(), &batch).Close())
			return nil
		})
		outboxtest.Table{Dialect: b.dialect}.Require(t, conn, events...)
	}, outbox.Postgres)
}
