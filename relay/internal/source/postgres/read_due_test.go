package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestRead_AnEmptyOneIsNotPlannedAgainAndLeavesOutTheRetries(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		s := newSpace(t, url, ownDDL())
		conn := s.conn()
		var version int
		require.NoError(t, conn.QueryRow(t.Context(), "SELECT current_setting('server_version_num')::int").Scan(&version))
		if version < 140000 {
			t.Skip("the server does not count plans")
		}
		fill(t, s, 20_000)
		exec(t, conn, "UPDATE outbox_events SET status = 'SENT', sent_at = now(); ANALYZE outbox_events")
		st := s.open(func(o *event.StoreOptions) { o.Table = ownTable() })
		require.Empty(t, s.fetch(st))
		st.keeper.stop()
		st.db.pool.Reset() // All that follows runs in one new session.
		plans := func(text string) (generic, custom int) {
			require.NoError(t, st.query(t.Context(), `SELECT coalesce(sum(generic_plans), 0)::int, coalesce(sum(custom_plans), 0)::int
				FROM pg_prepared_statements WHERE statement = $1`, []any{text}, &generic, &custom))
			return generic, custom
		}
		const reads = 20
		for range reads {
			require.Empty(t, s.fetch(st))
		}
		generic, _ := plans(st.reader.sql.plain)
		require.Equal(t, reads, generic)
		generic, custom := plans(st.reader.sql.due)
		require.Zero(t, generic+custom)
		var mode string
		require.NoError(t, st.query(t.Context(), "SHOW plan_cache_mode", nil, &mode))
		require.Equal(t, "auto", mode, "other statements are planned as usual")
	})
}
