package postgres

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// Without bitmap scans, which the store turns off, PostgreSQL answers "status = a OR status = b" by reading the whole table.
func TestSearchesForSeveralStatesUseTheStatusIndex(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		const few = 100 // pages; the table has over 500
		s := newSpace(t, url, strings.Replace(articleDDL, "next_retry_at TIMESTAMP NOT NULL DEFAULT NOW()", "next_retry_at TIMESTAMP", 1))
		exec(t, s.conn(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status)
			SELECT 'e' || g, 'order', 'k' || g, 'T', '{}', CASE g WHEN 1 THEN 'DEAD' WHEN 2 THEN 'FAILED' ELSE 'SENT' END FROM generate_series(1, 50000) g`)
		exec(t, s.conn(), "ANALYZE outbox_events")
		article := func(o *event.StoreOptions) { o.Table = articleTable() }

		unmetered := s.open(article)
		q := unmetered.reader.sql
		text, pages := plan(t, unmetered, q.doubts, []int64{}, []string{}, 1000)
		assert.Less(t, pages, few, "blocking rows below the cursor: %s", text)
		text, pages = plan(t, unmetered, q.reclaim, 1000, 2000, 1<<20)
		assert.Less(t, pages, few, "expired claims and failed rows without a time: %s", text)
		require.NoError(t, unmetered.Close())

		st := s.openMetered(article)
		_, err := st.Acquire(t.Context(), nil)
		require.NoError(t, err)
		assert.Less(t, st.pages(func() {
			blocking, err := st.Doubts(t.Context(), 1000)
			require.NoError(t, err)
			require.Len(t, blocking, 2)
		}), int64(few), "blocking rows at a takeover")
		assert.Less(t, st.pages(func() {
			rows, err := st.List(t.Context(), event.Filter{States: []event.State{event.StateFailed, event.StateDead}, Limit: 10})
			require.NoError(t, err)
			require.Len(t, rows, 2)
		}), int64(few), "a listing")
	})
}
