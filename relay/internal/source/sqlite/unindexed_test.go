package sqlite

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestDoubts_FindsHandEditedRowsNearNewOnesAndSkipsHistory(t *testing.T) {
	t.Parallel()
	path, db := newFile(t, "")
	_, err := db.ExecContext(t.Context(), `WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
		INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type, status)
		SELECT i, i, 'o', i, 't', CASE WHEN i IN (2, 4) THEN 'NEW' WHEN i IN (1, 3, 50, ? - 1) THEN 'DEAD' ELSE 'SENT' END FROM n`,
		recentRows+100, recentRows+100)
	require.NoError(t, err)
	doubts, err := open(t, path, ownTable()).Doubts(t.Context(), 10)
	require.NoError(t, err)
	var rows []event.RowID
	for _, d := range doubts {
		rows = append(rows, d.Row)
	}
	require.Equal(t, []event.RowID{"1", "3", event.RowID(strconv.Itoa(recentRows + 99))}, rows, "row 50 precedes no new row, so it is left to the sweep")
}
