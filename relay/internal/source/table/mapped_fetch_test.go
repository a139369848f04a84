package table

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
)

// plain maps the table that createPlain makes.
var uuidTable = event.Table{OrderBy: "n", Columns: event.Columns{ID: "id", MessageKey: "body$.key", Payload: "body", SentAt: "done"}}

// createPlain writes events whose key is the first letter of their id.
func (d *database) createPlain(ids ...string) {
	d.exec("CREATE TABLE box (id VARCHAR(40) PRIMARY KEY, n INT NOT NULL, body TEXT, done {time})")
	for n, id := range ids {
		d.exec(plainRow(id, 10*n+10))
	}
}

func plainRow(id string, n int) string {
	return fmt.Sprintf(`INSERT INTO box (id, n, body) VALUES ('%s', %d, '{"key":"%.1[1]s"}')`, id, n)
}

func fetch(t *testing.T, s *Store, f event.Fetch) event.Fetched {
	t.Helper()
	f.MaxBytes = 1 << 20
	got, err := s.Fetch(t.Context(), f)
	require.NoError(t, err)
	return got
}

func outcomes(state event.State, events ...*event.Event) (outs []event.Outcome) {
	for _, e := range events {
		outs = append(outs, event.Outcome{Row: e.Row, EventID: e.ID, From: e.State, State: state,
			Attempt: state != event.StateSent, RetryAfter: time.Hour, LastError: `it's \ ? 💥 broken`})
	}
	return outs
}

func settle(t *testing.T, s *Store, state event.State, events ...*event.Event) {
	t.Helper()
	lost, err := s.Settle(t.Context(), outcomes(state, events...))
	require.NoError(t, err)
	require.Empty(t, lost)
}

// drain sends everything that is due, two events at a time, and returns the event ids.
func drain(t *testing.T, s *Store) (ids []string) {
	t.Helper()
	for more, n := true, 0; more; n++ {
		require.Less(t, n, 100, "the store does not finish")
		got := fetch(t, s, event.Fetch{Limit: 2})
		settle(t, s, event.StateSent, got.Events...)
		for _, e := range got.Events {
			require.NoError(t, e.Malformed)
			ids = append(ids, e.ID)
		}
		more = got.More
	}
	return ids
}

func TestFetch_LateCommitIsNotOvertakenWithinItsKey(t *testing.T) {
	eachServer(t, []string{"postgres"}, func(t *testing.T, d *database) {
		if d.Engine == outbox.SQLite {
			t.Skip("SQLite has one writer at a time")
		}
		d.createPlain("b4", "b3", "b2", "b1")
		s := d.open(uuidTable)
		s.layout.(*mapped).passRows = 3
		tx, err := d.db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = tx.Exec(plainRow("a-late", 5))
		require.NoError(t, err)
		settle(t, s, event.StateSent, fetch(t, s, event.Fetch{Limit: 2}).Events...)
		require.NoError(t, tx.Commit())
		d.exec(plainRow("a-after", 25))
		require.Equal(t, []string{"b2", "a-late", "a-after", "b1"}, drain(t, s))
	})
}

func TestFetch_BlockedKeySurvivesARestartAndStarvesNoOther(t *testing.T) {
	eachServer(t, []string{"sqlite"}, func(t *testing.T, d *database) {
		behind := []string{"a8", "a7", "a6", "a5", "a4", "a3"}
		d.createPlain(slices.Concat([]string{"a9"}, behind, []string{"b1"})...)
		s := d.open(uuidTable)
		settle(t, s, event.StateFailed, fetch(t, s, event.Fetch{Limit: 1}).Events...)
		d.exec(plainRow("a-older", 1))

		s = d.open(uuidTable)
		s.layout.(*mapped).passRows = 2
		got := fetch(t, s, event.Fetch{Limit: 9})
		require.Equal(t, "a-older", got.Events[0].ID)
		require.Empty(t, got.Doubts, "the relay would block the older event too")
		settle(t, s, event.StateSent, got.Events...)
		require.Equal(t, []string{"b1"}, drain(t, s))
		require.Equal(t, []event.Doubt{{Row: "a9", Key: "a", State: event.StateFailed}}, fetch(t, s, event.Fetch{Limit: 9}).Doubts)

		d.exec("UPDATE box_postrider SET next_retry_at = 0")
		require.Equal(t, append([]string{"a9"}, behind...), drain(t, s))
		require.Zero(t, d.count("box_postrider"))
	})
}

func TestFetch_StaleCompanionRowsHideNoEvent(t *testing.T) {
	eachServer(t, []string{"sqlite"}, func(t *testing.T, d *database) {
		d.exec("CREATE TABLE box (id INT PRIMARY KEY, n INT, body TEXT, done {time})", plainRow("1", 1), plainRow("2", 2), plainRow("3", 3))
		s := d.open(uuidTable)
		require.True(t, s.OpaqueRows())
		settle(t, s, event.StateDead, fetch(t, s, event.Fetch{Limit: 3}).Events...)
		require.Empty(t, drain(t, s))
		d.exec("UPDATE box_postrider SET state = 'DISCARDED', updated_at = 0", "DELETE FROM box WHERE id < 3", `INSERT INTO box VALUES (1, 1, '{"another":1}', NULL)`)
		require.Equal(t, []string{"1"}, drain(t, s))
		require.Empty(t, drain(t, d.open(uuidTable)))
		require.Equal(t, 1, d.count("box_postrider"), "only the row that still exists keeps its state")
	})
}
