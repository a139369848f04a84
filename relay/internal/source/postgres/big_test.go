package postgres

import (
	"fmt"
	"os"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// TestCase_C17_TenMillionSent: what a poll costs does not depend on how many rows were sent. It fills
// tables of ten million rows, which takes minutes and 10 GB:
//
//	POSTRIDER_TEST_BIG=1
func TestCase_C17_TenMillionSent(t *testing.T) {
	if os.Getenv("POSTRIDER_TEST_BIG") == "" {
		t.Skip("set POSTRIDER_TEST_BIG=1 to poll beside ten million sent rows (takes minutes and 10 GB)")
	}
	url := testdb.Required(t, "POSTRIDER_TEST_POSTGRES")
	for _, c := range []struct {
		name, ddl string
		table     event.Table
	}{
		{"own", ownDDL(), ownTable()},
		{"article", articleDDL, articleTable()},
	} {
		t.Run(c.name, func(t *testing.T) {
			var few, many bigCost
			t.Run("10 thousand", func(t *testing.T) { few = pollBesideSent(t, url, c.ddl, c.table, 10_000) })
			t.Run("10 million", func(t *testing.T) { many = pollBesideSent(t, url, c.ddl, c.table, 10_000_000) })
			t.Logf("pages beside 10 thousand: %+v; beside 10 million: %+v", few, many)
			require.Positive(t, few.idle)
			// The indexes are up to twice as deep.
			require.LessOrEqual(t, many.idle, 2*few.idle, "idle poll")
			require.LessOrEqual(t, many.busy, 2*few.busy, "poll of 100 events")
			require.LessOrEqual(t, many.settle, 2*few.settle, "marks of 100 events")
			require.Less(t, many.counts, int64(chunkRows/10), "counts read a bounded number of rows")
			require.Less(t, many.restart, int64(checkRows/10), "a restart only validates its position")
			require.Less(t, many.first, 2*many.table, "the first start reads the history at most once")
		})
	}
}

// bigCost is in pages: the size of the table and its indexes, the cost of two starts, and medians for the rest.
type bigCost struct{ table, first, restart, idle, busy, settle, counts int64 }

func pollBesideSent(t *testing.T, url, ddl string, table event.Table, sent int) (p bigCost) {
	s := newSpace(t, url, ddl)
	conn := s.conn()
	exec(t, conn, fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status, sent_at)
		SELECT 'event-' || g, 'order', 'key-' || g %% 1000, 'OrderCreated', '{}', 'SENT', now() FROM generate_series(1, %d) g`, sent))
	// With statistics, the planner reads a few pages at the end of the index for each poll. Autovacuum would get to only
	// the large table in time, so the two sizes would not be comparable.
	exec(t, conn, "ANALYZE outbox_events")
	require.NoError(t, conn.QueryRow(t.Context(), "SELECT pg_total_relation_size('outbox_events') / current_setting('block_size')::int").Scan(&p.table))
	open := func() meteredStore {
		st := s.openMetered(func(o *event.StoreOptions) { o.Table = table })
		_, err := st.Acquire(t.Context(), nil)
		require.NoError(t, err)
		_, err = st.Doubts(t.Context(), 1000)
		require.NoError(t, err)
		require.Empty(t, s.fetch(st.testStore))
		return st
	}
	st := open()
	p.first = st.ReadCost()
	st.keeper.save(t.Context())
	require.True(t, cursorKept(t, conn, table, int64(sent)))
	require.NoError(t, st.Close())
	st = open()
	p.restart = st.ReadCost()

	var idle, busy, settle, counts []int64
	measure := func(into *[]int64, f func()) { *into = append(*into, st.pages(f)) }
	for round := range 20 {
		measure(&idle, func() { require.Empty(t, s.fetch(st.testStore)) })
		exec(t, conn, fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
			SELECT 'n-%d-' || g, 'order', 'key-' || g, 'OrderCreated', '{}' FROM generate_series(1, 100) g`, round))
		var evs []*event.Event
		measure(&busy, func() {
			got, err := st.Fetch(t.Context(), event.Fetch{Limit: 1000, MaxBytes: 1 << 20})
			require.NoError(t, err)
			evs = got.Events
		})
		require.Len(t, evs, 100)
		outs := make([]event.Outcome, len(evs))
		for i, e := range evs {
			outs[i] = event.Outcome{Row: e.Row, EventID: e.ID, From: e.State, State: event.StateSent}
		}
		measure(&settle, func() {
			lost, err := st.Settle(t.Context(), outs)
			require.NoError(t, err)
			require.Empty(t, lost)
		})
		measure(&counts, func() {
			_, err := st.Counts(t.Context(), 10_000)
			require.NoError(t, err)
		})
	}
	p.idle, p.busy, p.settle, p.counts = median(idle), median(busy), median(settle), median(counts)
	return p
}

// cursorKept tells whether a restart need not read the first rows of the product's own table. Other tables
// have no place for that: their index tells.
func cursorKept(t *testing.T, conn *pgx.Conn, table event.Table, rows int64) bool {
	if !table.Own {
		return true
	}
	var low int64
	err := conn.QueryRow(t.Context(), "SELECT coalesce(max(low_id), 0) FROM outbox_cursor").Scan(&low)
	return err == nil && low >= rows
}
