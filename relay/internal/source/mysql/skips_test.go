package mysql

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestSkips_DroppedWhenTheirRowsChange(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable())
		stopClock(s)
		exec := func(statement string) {
			_, err := db.ExecContext(t.Context(), statement)
			require.NoError(t, err)
		}
		write(t, db, "k-1")
		writeHot(t, db, 21_000)
		write(t, db, "k-2")
		next := func() []string {
			for {
				got, err := s.Fetch(t.Context(), event.Fetch{Limit: 1, MaxBytes: 1 << 20, Blocked: []event.Blocked{{Key: "hot", Head: "2"}}})
				require.NoError(t, err)
				if len(got.Events) > 0 || !got.More {
					return ids(got.Events)
				}
			}
		}
		raise := func() {
			exec("UPDATE outbox_events SET status = 'SENT' WHERE aggregate_id = 'k' AND id < 10")
			require.NoError(t, s.Rescan(t.Context()))
			require.Equal(t, []string{"k-2"}, next())
		}
		raise()
		exec("UPDATE outbox_events SET status = 'NEW' WHERE id = 1")
		require.Equal(t, []string{"k-1"}, next(), "restored to before the mark")

		raise()
		exec("UPDATE outbox_events SET event_id = 'edited', aggregate_id = 'k' WHERE id = 5")
		require.Equal(t, []string{"k-2"}, next(), "the row is skipped")
		require.NoError(t, s.Rescan(t.Context()))
		require.Equal(t, []string{"edited"}, next())

		raise()
		exec("TRUNCATE outbox_events")
		exec("INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type) VALUES (3, 'low', 'o', 'k', 't'), (90000, 'high', 'o', 'k', 't')")
		require.Equal(t, []string{"low"}, next(), "refilled beyond the skipped rows")
	})
}

// stopClock keeps the scan from sweeping the rows that it skips, or finding a read slow, until the returned time is moved.
func stopClock(s *testStore) *time.Time {
	now := time.Now()
	s.Clock = func() time.Time { return now }
	return &now
}
