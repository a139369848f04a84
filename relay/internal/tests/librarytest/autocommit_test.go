package librarytest

import (
	"database/sql"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/schema"
)

func TestMaintenance_CommitsOnAPoolWithoutAutocommit(t *testing.T) {
	each := func(name string, test func(t *testing.T, b *base, pool *sql.DB)) {
		t.Run(name, func(t *testing.T) {
			on(t, func(t *testing.T, b *base) {
				pool := b.open(t, url.Values{"autocommit": {"0"}})
				pool.SetMaxOpenConns(1)
				test(t, b, pool)
			}, outbox.MySQL, outbox.MariaDB)
		})
	}
	each("schema", func(t *testing.T, b *base, pool *sql.DB) {
		_, err := schema.Apply(t.Context(), pool, b.dialect, schema.Inbox)
		require.NoError(t, err)
		require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM postrider_schema"))
	})
	each("prune", func(t *testing.T, b *base, pool *sql.DB) {
		b.apply(t).noted(t, "g", "old", 3, 90*day)
		for _, dryRun := range []bool{true, false} {
			pruned, err := inbox.New(b.dialect, "g", inbox.Options{}).Prune(t.Context(), pool, inbox.PruneOptions{OlderThan: 30 * day, DryRun: dryRun})
			require.NoError(t, err)
			require.EqualValues(t, 3, pruned.Notes)
			_, err = pool.ExecContext(t.Context(), "SET TRANSACTION ISOLATION LEVEL READ COMMITTED")
			require.NoError(t, err, "no transaction is left open")
		}
		require.Zero(t, one[int](t, b, "SELECT count(*) FROM inbox_events"))
		require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM inbox_horizon"))
	})
	each("days", func(t *testing.T, b *base, pool *sql.DB) {
		box := ofDays(t, b)
		b.exec(t, "DELETE FROM inbox_horizon")
		_, err := box.KeepDays(t.Context(), pool, inbox.KeepOptions{OlderThan: 3 * day, Ahead: 2})
		require.NoError(t, err)
		require.Equal(t, 1, one[int](t, b, "SELECT count(*) FROM inbox_horizon"))
	})
}
