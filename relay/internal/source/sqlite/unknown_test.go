package sqlite

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestCountUnknownCoversALargeTable(t *testing.T) {
	t.Parallel()
	path, db := newFile(t, `CREATE TABLE o (id INTEGER PRIMARY KEY AUTOINCREMENT, payload TEXT, status TEXT, retry_count INT, next_retry_at TEXT);
		WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 100010)
		INSERT INTO o (status) SELECT CASE i WHEN 1 THEN NULL WHEN 20000 THEN 'new' WHEN 100010 THEN 'SENT ' ELSE 'SENT' END FROM n`)
	table := event.Table{Name: "o", States: ownTable().States,
		Columns: event.Columns{ID: "id", Payload: "payload", Status: "status", RetryCount: "retry_count", NextRetryAt: "next_retry_at"}}
	s := open(t, path, table)
	expect := func(want event.Count, why string) {
		got, err := s.CountUnknown(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, got, why)
	}
	expect(event.Count{Value: 2}, "one call reads a part of the table")
	expect(event.Count{Value: 3}, "the next reads on, and keeps what was found")
	rows, err := s.List(t.Context(), event.Filter{States: []event.State{event.StateUnknown}})
	require.NoError(t, err)
	require.Len(t, rows, 3)
	require.Equal(t, event.StateUnknown, rows[0].State)

	_, err = db.ExecContext(t.Context(), "CREATE INDEX by_status ON o (status)")
	require.NoError(t, err)
	s = open(t, path, table)
	expect(event.Count{Value: 3, Exact: true}, "an index finds all at once")
	_, err = db.ExecContext(t.Context(), "UPDATE o SET status = 'READY' WHERE id <= 2000")
	require.NoError(t, err)
	expect(event.Count{Value: 1000}, "the count is bounded")
}
