package postgres

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func insertSeries(prefix string, n int, status string) string {
	return fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status)
		SELECT '%s' || g, 'order', 'k', 'T', '{}', '%s' FROM generate_series(1, %d) g;`, prefix, status, n)
}

// resume opens a store whose lanes, if it has any, start at low.
func (s *space) resume(table event.Table, claim event.ClaimMode, low string) *testStore {
	if claim != event.ClaimLanes {
		return s.open(func(o *event.StoreOptions) { o.Table, o.Claim = table, claim })
	}
	lanes := ownedLanes(0, testLanes)
	for i := range lanes {
		lanes[i].Low = low
	}
	return s.openLanes(table, lanes...)
}

func TestPosition_ReplacedRowsComeInOrder(t *testing.T) {
	t.Parallel()
	const truncate = "TRUNCATE outbox_events RESTART IDENTITY;"
	const remove = "DELETE FROM outbox_events; ALTER SEQUENCE outbox_events_id_seq RESTART;"
	changes := []struct {
		name, before, after string // SQL before and after the first read
		want                []string
	}{
		{"truncated and refilled further", truncate + insertSeries("n", 5, "NEW"), "", []string{"n1", "n2", "n3", "n4", "n5"}},
		{"deleted and refilled further", remove + insertSeries("n", 4, "NEW"), "", []string{"n1", "n2", "n3", "n4"}},
		{"refilled later", remove, insertSeries("n", 4, "NEW"), []string{"n1", "n2", "n3", "n4"}},
		{"same rows restored", remove + insertSeries("e", 4, "NEW"), "", []string{"e1", "e2", "e3", "e4"}},
		{"marks lost", "UPDATE outbox_events SET status = 'NEW' WHERE id > 1;" + insertSeries("n", 1, "NEW"), "", []string{"e2", "e3", "n1"}},
	}
	for _, claim := range []event.ClaimMode{event.ClaimLanes, event.ClaimSingle, event.ClaimRows} {
		for _, when := range []string{"stopped", "running", "running on a mapped table"} {
			for _, c := range changes {
				t.Run(fmt.Sprint(claim, "/", when, "/", c.name), func(t *testing.T) {
					if claim != event.ClaimLanes && c.name != changes[0].name {
						tier.Full(t)
					}
					t.Parallel()
					ddl, table := ownDDL(), ownTable()
					if when == "running on a mapped table" {
						ddl, table = articleDDL, articleTable()
					}
					s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ddl)
					exec(t, s.conn(), insertSeries("e", 3, "NEW"))
					st := s.resume(table, claim, "")
					s.settle(st, event.StateSent, s.fetch(st)...)
					low := st.Low()
					if when == "stopped" {
						require.NoError(t, st.Close())
					}
					exec(t, s.conn(), c.before)
					if when == "stopped" {
						st = s.resume(table, claim, low)
					}
					if c.after != "" {
						require.Empty(t, s.fetch(st))
						exec(t, s.conn(), c.after)
					}
					require.Equal(t, c.want, names(s.fetch(st)))
				})
			}
		}
	}
}

func TestPosition_RowFarBelowIsCountedAndRescanned(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	exec(t, s.conn(), insertSeries("e", tier.Pick(checkRows, chunkRows)+10, "SENT"))
	st := s.open()
	require.Empty(t, s.fetch(st))
	st.keeper.stop() // saves the position; no sweep runs from here on
	exec(t, s.conn(), "UPDATE outbox_events SET status = 'NEW' WHERE id = 2")
	require.Empty(t, s.fetch(st), "ordinary reads leave the history alone")
	require.NoError(t, st.Rescan(t.Context()))
	require.Equal(t, []string{"e2"}, names(s.fetch(st)))

	command := s.open(func(o *event.StoreOptions) { o.ReadOnly = true })
	var counts event.Counts
	until(t, "a count that searchTime did not cut short", func() bool {
		var err error
		counts, err = command.Counts(t.Context(), 10_000)
		require.NoError(t, err)
		return counts.New.Exact
	})
	require.Equal(t, event.Count{Value: 1, Exact: true}, counts.New)
	require.Positive(t, counts.OldestPendingAge)
}

func TestPosition_CountOfALongHistoryIsALowerBound(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	exec(t, s.conn(), insertSeries("e", searchRows+3*chunkRows, "SENT"))
	st := s.open()
	require.Empty(t, s.fetch(st))
	require.NoError(t, st.Close()) // saves the position
	exec(t, s.conn(), "UPDATE outbox_events SET status = 'NEW' WHERE id = 2")

	counts, err := s.open(func(o *event.StoreOptions) { o.ReadOnly = true }).Counts(t.Context(), 10_000)
	require.NoError(t, err)
	require.Equal(t, event.Count{}, counts.New, "0, and not exact")
}

func TestPosition_ExplicitIDAheadOfTheSequence(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	exec(t, s.conn(), `INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type)
		OVERRIDING SYSTEM VALUE VALUES (9000000, 'far', 'order', 'l', 'T')`)
	st := s.open()
	s.settle(st, event.StateSent, s.fetch(st)...)
	st.keeper.stop()
	for _, prefix := range []string{"a", "b"} {
		exec(t, s.conn(), insertSeries(prefix, 2, "NEW"))
		require.False(t, st.keeper.restarted(t.Context()))
		evs := s.fetch(st)
		require.Equal(t, []string{prefix + "1", prefix + "2"}, names(evs))
		s.settle(st, event.StateSent, evs...)
	}
}
