package consumertest

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// Each tenant has Postrider's tables too, as when one set of migrations runs in every schema.
func TestConsumer_KeepsItsTablesWhenAHandlerChangesTheSessionsSchema(t *testing.T) {
	t.Parallel()
	onEach(t, func(t *testing.T, s server) {
		w, tenant := mixed(t, s, 1), mixed(t, s, 1)
		current, change := "SELECT DATABASE()", "USE "
		if s.dialect == outbox.Postgres {
			current, change = "SELECT current_schema()", "SET search_path TO "
		}
		var home, other string
		require.NoError(t, w.db.QueryRow(current).Scan(&home))
		require.NoError(t, tenant.db.QueryRow(current).Scan(&other))
		rows := func(table string) (n int) {
			require.NoError(t, tenant.db.QueryRow("SELECT count(*) FROM "+table).Scan(&n))
			return n
		}
		events := w.events(0, 0, 10, "a")
		w.produce(events...)
		w.produce(w.events(0, 0, 10, "a")...)
		w.produce(w.event(0, "bad", "b", "bad"))
		w.start(func(o *consumer.Options) {
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				if _, err := tx.ExecContext(ctx, change+other); err != nil {
					return err
				}
				if e.ID == "bad" {
					return consumer.Permanent(sql.ErrNoRows)
				}
				return w.apply(ctx, tx, e)
			}
		})
		w.await("end", func() bool { return w.committed(w.topic, 0) == 21 })
		require.Len(t, tenant.effects(""), len(events))
		require.Equal(t, 1, rows(home+".inbox_parked"))
		for _, table := range []string{"inbox_events", "inbox_parked", "inbox_watermarks"} {
			require.Zero(t, rows(table), table)
		}
	})
}
