package librarytest

import (
	"fmt"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// New rows take the space of pruned ones, so every page range of a BRIN index comes to cover all times.
func TestInbox_Prune_DoesNotReadAReusedTableForEachBatch(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		const rows, expired = 50_000, 500
		b.apply(t).exec(t, fmt.Sprintf(`INSERT INTO inbox_events SELECT 'inventory', md5(n::text),
			now() - CASE WHEN n %% %d = 0 THEN interval '1 day 1 second' ELSE interval '0' END FROM generate_series(1, %d) n`, rows/expired, rows),
			"VACUUM ANALYZE inbox_events")
		require.Less(t, rowsReadByPrune(t, b, expired, 10), 4*rows)
	}, outbox.Postgres)
}

// The statistics also lack a group that has just been renamed.
func TestInbox_Prune_DoesNotReadANewGroupForEachBatch(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		const rows, fill = 10_000, "INSERT INTO inbox_events SELECT '%s', md5(n::text), now() - interval '1 day 1 second' FROM generate_series(1, %d) n"
		b.apply(t).exec(t, "ALTER TABLE inbox_events SET (autovacuum_enabled = false)",
			fmt.Sprintf(fill, "other", rows), "ANALYZE inbox_events", fmt.Sprintf(fill, "inventory", rows))
		require.Less(t, rowsReadByPrune(t, b, rows, 100), 10*rows)
	}, outbox.Postgres)
}

func rowsReadByPrune(t *testing.T, b *base, expired, batch int) int {
	db := b.open(t, url.Values{"search_path": {b.name}})
	pruned, err := inbox.New(b.dialect, "inventory", inbox.Options{}).Prune(t.Context(), db, inbox.PruneOptions{OlderThan: day, Batch: batch, Pause: -1})
	require.NoError(t, err)
	require.EqualValues(t, expired, pruned.Notes)
	require.NoError(t, db.Close()) // A session reports its statistics as it ends.
	const statistics = " FROM pg_stat_user_tables WHERE relid = 'inbox_events'::regclass"
	require.Eventually(t, func() bool { return one[int](t, b, "SELECT n_tup_del"+statistics) == expired }, time.Minute, 20*time.Millisecond)
	read := one[int](t, b, "SELECT seq_tup_read + idx_tup_fetch"+statistics)
	require.GreaterOrEqual(t, read, expired)
	return read
}

func TestInbox_Prune_IDsThatNeedQuotes(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		insert := func(id, at string) {
			_, err := b.ExecContext(t.Context(), "INSERT INTO inbox_events (consumer_group, event_id, processed_at) VALUES ('inventory', "+b.arg(1)+", "+at+")", id)
			require.NoError(t, err)
		}
		old := []string{"NULL", "kept,kept", `"kept"`, `{kept}`, " kept", `\kept`, "o'clock", "订单"}
		for _, id := range old {
			insert(id, b.ago(2*day))
		}
		insert("kept", b.ago(0))
		pruned, err := inbox.New(b.dialect, "inventory", inbox.Options{}).Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: day, Batch: 3, Pause: -1})
		require.NoError(t, err)
		require.EqualValues(t, len(old), pruned.Notes)
		require.Equal(t, "kept", one[string](t, b, "SELECT event_id FROM inbox_events"))
	})
}

func TestInbox_Prune_IDsOfOtherTypes(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t)
		for kind, id := range map[string]string{"uuid": "md5(n::text)::uuid", "bigint": "n", "varchar(36)": "n", "char(36)": "n"} {
			b.exec(t, "TRUNCATE inbox_events, inbox_horizon", "ALTER TABLE inbox_events ALTER event_id TYPE "+kind+" USING NULL",
				"INSERT INTO inbox_events SELECT 'inventory', "+id+", now() - interval '2 days' FROM generate_series(1, 250) n")
			pruned, err := inbox.New(b.dialect, "inventory", inbox.Options{}).Prune(t.Context(), b.open(t, url.Values{"search_path": {b.name}}), inbox.PruneOptions{OlderThan: day, Batch: 2, Pause: -1})
			require.NoError(t, err, kind)
			require.EqualValues(t, 250, pruned.Notes, kind)
			require.True(t, pruned.Complete, kind)
		}
	}, outbox.Postgres)
}

func TestInbox_Prune_MoreRowsThanOneSearchLists(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t).exec(t, "INSERT INTO inbox_events SELECT 'inventory', n, now() - interval '2 days' FROM generate_series(1, 100001) n", "ANALYZE inbox_events")
		pruned, err := inbox.New(b.dialect, "inventory", inbox.Options{}).Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: day, Pause: -1})
		require.NoError(t, err)
		require.EqualValues(t, 100_001, pruned.Notes)
		require.Zero(t, one[int](t, b, "SELECT count(*) FROM inbox_events"))
	}, outbox.Postgres)
}

func TestInbox_Prune_KeepsARowThatWasRenewedAfterTheSearch(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t).noted(t, "inventory", "old", 3, 2*day)
		b.exec(t, "CREATE FUNCTION renew() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN UPDATE inbox_events SET processed_at = now(); RETURN NULL; END'",
			"CREATE TRIGGER renew AFTER DELETE ON inbox_events FOR EACH ROW EXECUTE FUNCTION renew()")
		_, err := inbox.New(b.dialect, "inventory", inbox.Options{}).Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: day, Batch: 1, AllowCascade: true})
		require.NoError(t, err)
		require.Equal(t, 2, one[int](t, b, "SELECT count(*) FROM inbox_events"))
	}, outbox.Postgres)
}
