package postgres

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

func TestAdmin_UsesTheStatusIndex(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	exec(t, s.conn(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, status)
		SELECT 'e' || g, 'order', 'k', 'T', 'SENT' FROM generate_series(1, 10000) g;
		CREATE INDEX ON outbox_events (status, next_retry_at, id); ANALYZE outbox_events`)
	a := s.open().SQL()
	query := a.Query
	a.Query = func(ctx context.Context, sql string, args ...any) ([]backend.Row, error) {
		plan, err := query(ctx, "EXPLAIN (ANALYZE, TIMING OFF) "+sql, args...)
		require.NoError(t, err)
		for _, line := range plan {
			require.NotRegexp(t, `Rows Removed by Filter: \d{5}`, line[0].String, sql)
		}
		return query(ctx, sql, args...)
	}
	_, err := a.Counts(t.Context(), 100)
	require.NoError(t, err)
	_, _, err = a.Retry(t.Context(), event.Filter{Key: "k"}, true)
	require.NoError(t, err)
	for _, states := range [][]event.State{{event.StateFailed, event.StateDead}, {event.StateUnknown}} {
		_, err = a.List(t.Context(), event.Filter{States: states})
		require.NoError(t, err)
	}
}

func TestAdmin_ListsTheBacklogWithoutReadingTheHistory(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	exec(t, s.conn(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, status)
		SELECT 'e' || g, 'order', 'k', 'T', 'SENT' FROM generate_series(1, 20000) g;
		ANALYZE outbox_events`)
	st := s.open()
	require.Empty(t, s.fetch(st))
	exec(t, s.conn(), `UPDATE outbox_events SET status = 'FAILED', next_retry_at = now() WHERE id = 1;
		UPDATE outbox_events SET status = 'NEW' WHERE id = 19990`)
	a := st.SQL()
	query := a.Query
	a.Query = func(ctx context.Context, sql string, args ...any) ([]backend.Row, error) {
		plan, err := query(ctx, "EXPLAIN (ANALYZE, TIMING OFF) "+sql, args...)
		require.NoError(t, err)
		for _, line := range plan {
			require.NotRegexp(t, `Rows Removed by Filter: \d{5}`, line[0].String, sql)
		}
		return query(ctx, sql, args...)
	}
	rows, err := a.ListBacklog(t.Context(), event.Filter{States: []event.State{event.StateNew, event.StateFailed}, Limit: 100})
	require.NoError(t, err)
	require.Len(t, rows, 2)
	require.Equal(t, []string{"e1", "e19990"}, []string{rows[0].ID, rows[1].ID})
}

func TestAdmin_FindsTheNextEventWithoutReadingScheduledOnes(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), articleDDL)
	const insert = "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, next_retry_at) "
	exec(t, s.conn(), "ALTER TABLE outbox_events ALTER next_retry_at DROP NOT NULL; "+
		insert+`SELECT 's' || n, 'Order', 'k' || n, 'T', '{}', now() + interval '2 days' FROM generate_series(1, 20000) n; ANALYZE outbox_events`)
	a := s.open(func(o *event.StoreOptions) { o.Table = articleTable() }).SQL()
	query := a.Query
	a.Query = func(ctx context.Context, sql string, args ...any) ([]backend.Row, error) {
		plan, err := query(ctx, "EXPLAIN (ANALYZE, TIMING OFF) "+sql, args...)
		require.NoError(t, err)
		for _, line := range plan {
			require.NotRegexp(t, `Rows Removed by Filter: \d{4}`, line[0].String, sql)
		}
		return query(ctx, sql, args...)
	}
	next, err := a.NextDue(t.Context())
	require.NoError(t, err)
	require.Nil(t, next)
	for _, at := range []string{"NULL", "now() - interval '2 days'", "'infinity'"} {
		exec(t, s.conn(), insert+"VALUES ('due', 'Order', 'k', 'T', '{}', "+at+")")
		next, err = a.NextDue(t.Context())
		require.NoError(t, err)
		require.NotNil(t, next, at)
		require.Equal(t, "due", next.ID)
		exec(t, s.conn(), "DELETE FROM outbox_events WHERE event_id = 'due'")
	}
}
