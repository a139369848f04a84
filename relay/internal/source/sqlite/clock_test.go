package sqlite

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestOwnTableReadsRetryTimesInAnyFormat(t *testing.T) {
	t.Parallel()
	path, db := newFile(t, "")
	var want []string
	for _, offset := range []time.Duration{-time.Hour, time.Hour} {
		at := time.Now().Add(offset).UTC()
		for _, value := range []any{
			at.Unix(), at.UnixMilli(), float64(at.Unix()) + 0.5, at.Format(time.DateTime), at.Format(time.RFC3339),
			at.In(time.FixedZone("", 8*3600)).Format(time.RFC3339), at.In(time.FixedZone("", -8*3600)).Format(time.RFC3339Nano),
		} {
			for _, status := range []string{"NEW", "FAILED"} {
				id := fmt.Sprint(status, " ", value)
				_, err := db.ExecContext(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, status, next_retry_at)
					VALUES (?, 'order', ?, 'T', ?, ?)`, id, id, status, value)
				require.NoError(t, err)
				if offset < 0 {
					want = append(want, id)
				}
			}
		}
	}
	s := open(t, path, ownTable())
	require.ElementsMatch(t, want, ids(fetch(t, s, event.Fetch{})))
	rows, err := s.List(t.Context(), event.Filter{})
	require.NoError(t, err)
	for _, r := range rows {
		require.InDelta(t, time.Hour, time.Until(r.NextRetryAt).Abs(), float64(10*time.Minute), r.ID)
	}
}
