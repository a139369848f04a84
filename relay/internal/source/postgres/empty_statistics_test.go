package postgres

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestMarksAndClaimsDoNotScanATableWhoseStatisticsShowNoRows(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		s := newSpace(t, url, ownDDL())
		exec(t, s.conn(), "ALTER TABLE outbox_events SET (autovacuum_enabled = off)")
		backlog, err := s.conn().Begin(t.Context())
		require.NoError(t, err)
		_, err = backlog.Exec(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
			SELECT 'n' || g, 'order', 'k', 'T', convert_to(repeat('x', 1000), 'UTF8') FROM generate_series(1, 5000) g`)
		require.NoError(t, err)
		exec(t, s.conn(), "ANALYZE outbox_events") // sees the pages, and none of the rows
		require.NoError(t, backlog.Commit(t.Context()))

		ids := []int64{1, 2, 3}
		marking := s.open()
		text, pages := plan(t, marking, marking.marks.fresh, ids, []string{"n1", "n2", "n3"}, []int32{1, 1, 1}, []int32{0, 0, 0}, ids, []string{"orders"})
		require.Less(t, pages, 150, text)
		claiming := s.open(func(o *event.StoreOptions) { o.Claim = event.ClaimRows })
		text, pages = plan(t, claiming, claiming.reader.sql.claim, ids, 3, 1<<20)
		require.Less(t, pages, 150, text)
	})
}
