package store

import (
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/sqlite"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/schema"
)

func TestSentCopies_GiveUpOnlyOnALargeTable(t *testing.T) {
	path := t.TempDir() + "/parked.db"
	db, err := sql.Open("sqlite", "file:"+path)
	require.NoError(t, err)
	defer db.Close()
	_, err = db.Exec(schema.Print(outbox.SQLite))
	require.NoError(t, err)
	parked, err := table.Open(t.Context(), sqlite.TableAccess, event.StoreOptions{URL: "sqlite:" + path, Name: "test", Table: event.Table{Name: "outbox_events",
		Columns: event.Columns{ID: "id", EventID: "event_id", Payload: "payload", Topic: "topic", Status: "status", RetryCount: "retry_count", NextRetryAt: "next_retry_at"},
		States:  event.States{New: "NEW", Sending: "SENDING", Sent: "SENT", Failed: "FAILED", Dead: "DEAD"}}})
	require.NoError(t, err)
	defer parked.Close()
	findLate := func(rows int) twins {
		_, err := db.Exec(`WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < ?)
			INSERT OR IGNORE INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type, topic, status)
			SELECT i, 'e' || i, 'Order', 'k', 'Created', 'chosen', 'SENT' FROM n`, rows)
		require.NoError(t, err)
		late := sentCopies{parked: parked.SQL(), deadline: time.Now().Add(-time.Second)}
		found, err := late.find(t.Context(), []*event.Event{{ID: "e1"}})
		require.NoError(t, err)
		return found
	}
	require.Len(t, findLate(1)["e1"], 1, "a busy server is no reason to show the wrong topic")
	require.Empty(t, findLate(largeParked))
}
