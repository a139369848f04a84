package postgres

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// plan runs a statement on a session of the store, takes back what it did, and returns its plan and the pages it touched.
func plan(t *testing.T, st *testStore, sql string, args ...any) (text string, pages int) {
	t.Helper()
	var out []byte
	err := st.db.tx(t.Context(), stmt{sql: "BEGIN"}, stmt{sql: "EXPLAIN (ANALYZE, BUFFERS, FORMAT JSON) " + sql, args: args, read: func(rows pgx.Rows) error {
		rows.Next()
		out = append(out, rows.RawValues()[0]...)
		return nil
	}}, stmt{sql: "ROLLBACK"})
	require.NoError(t, err)
	var plans []struct {
		Plan struct {
			Hit  int `json:"Shared Hit Blocks"`
			Read int `json:"Shared Read Blocks"`
		}
	}
	require.NoError(t, json.Unmarshal(out, &plans))
	return string(out), plans[0].Plan.Hit + plans[0].Plan.Read
}

// TestCase_C17_Plans: with 200,000 sent rows, their dead versions kept by an old snapshot, and no statistics or fresh ones,
// every statement of the hot path goes by an index and touches few pages.
func TestCase_C17_Plans(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		for _, c := range []struct {
			name, ddl string
			table     event.Table
		}{
			{"own", ownDDL(), ownTable()},
			{"article", articleDDL, articleTable()},
		} {
			t.Run(c.name, func(t *testing.T) {
				t.Parallel()
				s := newSpace(t, url, c.ddl)
				conn := s.conn()
				exec(t, conn, "ALTER TABLE outbox_events SET (autovacuum_enabled = off)")
				old, err := s.conn().BeginTx(t.Context(), pgx.TxOptions{IsoLevel: pgx.RepeatableRead})
				require.NoError(t, err)
				_, err = old.Exec(t.Context(), "SELECT txid_current(), count(*) FROM outbox_events")
				require.NoError(t, err)

				fill(t, s, 200_000)
				exec(t, conn, "UPDATE outbox_events SET status = 'SENT', sent_at = now()")
				exec(t, conn, `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
					SELECT 'n' || g, 'order', 'k' || g % 7, 'T', '{}' FROM generate_series(1, 100) g`)
				exec(t, conn, "UPDATE outbox_events SET status = 'FAILED', next_retry_at = now() - interval '1 minute' WHERE event_id IN ('n50', 'n60')")
				requireFewPages(t, s, c.table)
				exec(t, conn, "ANALYZE outbox_events")
				requireFewPages(t, s, c.table)
				require.NoError(t, old.Rollback(t.Context()))
			})
		}
	})
}

// requireFewPages runs each statement of the hot path, in a store and so in sessions of its own, on the table that
// TestCase_C17_Plans has filled.
func requireFewPages(t *testing.T, s *space, table event.Table) {
	t.Helper()
	st := s.open(func(o *event.StoreOptions) { o.Table = table })
	q, none := st.reader.sql, []string{}
	laned := *st.layout
	laned.lanes = testLanes
	some, mine := newStatements(&laned, true), make([]bool, testLanes)
	mine[3] = true
	require.Zero(t, st.scanner.View().Cursor)
	if !table.Own { // without its cursor the own table is read from the beginning
		require.Len(t, s.fetch(st), 100)
	}
	for name, run := range map[string]struct {
		sql  string
		args []any
	}{
		"forward":            {q.forward, []any{200_000, 2000, 1 << 20, 2000}},
		"forward blocked":    {q.forwardBlocked, []any{200_000, 2000, 1 << 20, 2000, []string{"k1", "k2"}}},
		"lookup":             {q.lookup, []any{[]int64{7, 100, 200_001}, []int64{7, 120, 200_001}, 2000, 1 << 20}},
		"due":                {q.due, []any{1000, 2000, 1 << 20}},
		"any due":            {"SELECT " + q.anyDue, nil},
		"due exact":          {q.dueExact, []any{1000, 2000, 1 << 20, none, []int64{}, []int64{}}},
		"replay":             {q.replay, []any{199_990, 200_100, 2000, 1 << 20, 2000, []string{"k1"}}},
		"settle":             {st.marks.fresh, st.receipts(sentTo("t", 200_001, 100))},
		"forward in lanes":   {some.forward, []any{200_000, 2000, 1 << 20, 2000, mine}},
		"lookup in lanes":    {some.lookup, []any{[]int64{7, 100, 200_001}, []int64{7, 120, 200_001}, 2000, 1 << 20, mine, 2000}},
		"due in lanes":       {some.due, []any{1000, 2000, 1 << 20, mine}},
		"due exact in lanes": {some.dueExact, []any{1000, 2000, 1 << 20, none, []int64{}, []int64{}, mine}},
	} {
		text, pages := plan(t, st, run.sql, run.args...)
		require.NotContains(t, text, "Seq Scan on outbox", name)
		require.NotContains(t, text, `"Seq Scan"`, "%s: %s", name, text)
		most := 1500
		if name == "settle" {
			most = 4000 // each row: descent, page, new version
		}
		require.Less(t, pages, most, "%s: %s", name, text)
	}
	if q.reclaim != "" {
		for text, args := range map[string][]any{q.reclaim: nil, q.reclaimExact: {none, []int64{}, []int64{}}} {
			text, pages := plan(t, st, text, append([]any{1000, 2000, 1 << 20}, args...)...)
			require.NotContains(t, text, `"Seq Scan"`)
			require.Less(t, pages, 1500)
		}
	}
	ds, err := st.Doubts(t.Context(), 10)
	require.NoError(t, err)
	require.Len(t, ds, 2)
}

// TestCase_C17_BacklogOfOneCommit: statistics were made while a backlog was written and not yet committed, so they tell of few
// rows. A read goes along the key all the same, and does not collect and sort the whole backlog each time.
func TestCase_C17_BacklogOfOneCommit(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		s := newSpace(t, url, ownDDL())
		conn := s.conn()
		exec(t, conn, "ALTER TABLE outbox_events SET (autovacuum_enabled = off)")
		fill(t, s, 1000)
		exec(t, conn, "UPDATE outbox_events SET status = 'SENT', sent_at = now()")
		backlog, err := s.conn().Begin(t.Context())
		require.NoError(t, err)
		_, err = backlog.Exec(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
			SELECT 'n' || g, 'order', 'k' || g % 1000, 'T', convert_to(repeat('x', 300), 'UTF8') FROM generate_series(1, 200000) g`)
		require.NoError(t, err)
		exec(t, conn, "ANALYZE outbox_events") // as autovacuum does at any time: it sees many pages and few rows
		require.NoError(t, backlog.Commit(t.Context()))
		st := s.open()
		for name, run := range map[string]struct {
			sql  string
			args []any
		}{
			"plain":   {st.reader.sql.plain, []any{1000, 1 << 20, 3000}},
			"forward": {st.reader.sql.forward, []any{1000, 3000, 1 << 20, 3000}},
		} {
			text, pages := plan(t, st, run.sql, run.args...)
			require.Less(t, pages, 1500, "%s: %s", name, text)
		}
	})
}

// sentTo are outcomes of the events n1, n2, … in rows whose ids follow one another.
func sentTo(topic string, from int64, n int) []event.Outcome {
	outs := make([]event.Outcome, n)
	for i := range outs {
		outs[i] = event.Outcome{Row: pgscan.RowID(from + int64(i)), EventID: fmt.Sprint("n", i+1), From: event.StateNew, State: event.StateSent, Receipt: event.Receipt{Topic: topic, Offset: int64(i)}}
	}
	return outs
}

// TestSettle_HeapOnly: marking an event of the product's own table as sent changes no index.
func TestSettle_HeapOnly(t *testing.T) {
	t.Parallel()
	for _, claim := range []event.ClaimMode{event.ClaimSingle, event.ClaimLanes} {
		t.Run(string(claim), func(t *testing.T) {
			t.Parallel()
			heapOnly(t, claim)
		})
	}
}

func heapOnly(t *testing.T, claim event.ClaimMode) {
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	fill(t, s, 10_000)
	st := s.open(func(o *event.StoreOptions) { o.Claim, o.Lanes = claim, testLanes })
	if claim == event.ClaimLanes {
		require.NoError(t, st.Own(t.Context(), ownedLanes(0, testLanes)))
	}
	drain(t, st, 10_000, 1000)
	require.NoError(t, st.Close()) // sessions report their counts when they end
	var all, hot int64
	until(t, "the server's statistics", func() bool {
		require.NoError(t, s.conn().QueryRow(t.Context(), fmt.Sprintf(
			"SELECT n_tup_upd, n_tup_hot_upd FROM pg_stat_user_tables WHERE relid = '%s.outbox_events'::regclass", s.schema)).Scan(&all, &hot))
		return all >= 10_000
	})
	require.Greater(t, hot, all*95/100)
}
