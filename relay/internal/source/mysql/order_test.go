package mysql

import (
	"database/sql"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/db/primary"
	"github.com/postrider/postrider/relay/internal/source/table/scan"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// writeScheduled adds up to 25,600 events that are due tomorrow.
func writeScheduled(t *testing.T, db *sql.DB, n int) {
	t.Helper()
	_, err := db.ExecContext(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, next_retry_at)
WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 160)
SELECT UUID(), 'order', CONCAT('s', a.i), 't', UTC_TIMESTAMP(6) + INTERVAL 1 DAY FROM n a JOIN n b LIMIT ?`, n)
	require.NoError(t, err)
}

// fetchSome reads until a Fetch has events, or says that there are none.
func fetchSome(t *testing.T, s *testStore, f event.Fetch) event.Fetched {
	t.Helper()
	for {
		got, err := s.Fetch(t.Context(), f)
		require.NoError(t, err)
		if len(got.Events) > 0 || !got.More {
			return got
		}
	}
}

func TestFetch_KeepsKeyOrderBesideManyScheduledRows(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		for _, indexed := range []bool{false, true} {
			dsn, db := v.newDatabase(t, "")
			if indexed {
				_, err := db.ExecContext(t.Context(), openStore(t, dsn, ownTable()).Store.SQL().ScheduleIndex.String())
				require.NoError(t, err)
			}
			s, f := openStore(t, dsn, ownTable()), event.Fetch{Limit: 10}
			stopClock(s)
			writeScheduled(t, db, 10)
			late := lateEvent(t, db, "k-1", "k")
			writeScheduled(t, db, 25_000)
			require.Empty(t, fetchSome(t, s, f).Events)

			require.NoError(t, late.Commit())
			_, err := db.ExecContext(t.Context(), `UPDATE outbox_events SET event_id = 'due', aggregate_id = 's', next_retry_at = UTC_TIMESTAMP(6),
				created_at = created_at - INTERVAL 1 HOUR, updated_at = updated_at - INTERVAL 1 HOUR WHERE id = 3`)
			require.NoError(t, err)
			write(t, db, "k-2", "s-1")
			s.db.SetMaxOpenConns(1)
			cost := work(t, s, func() { require.Equal(t, []string{"k-1", "k-2", "due", "s-1"}, ids(fetchSome(t, s, f).Events)) })
			require.Less(t, cost.reads, 2_000, "the scheduled rows are not read again")
		}
	})
}

func TestFetch_SkipsScheduledRowsAmongPrunedOnes(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		exec := func(statement string) {
			_, err := db.ExecContext(t.Context(), statement)
			require.NoError(t, err)
		}
		writeScheduled(t, db, 25_000)
		exec("UPDATE outbox_events SET status = 'SENT', next_retry_at = NULL WHERE id <= 3000 OR id > 22000")
		exec("DELETE FROM outbox_events WHERE id % 3 = 0")
		late, err := db.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		_, err = late.ExecContext(t.Context(), `INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type, next_retry_at)
			VALUES (9000, 'k-1', 'order', 'k', 't', NULL), (18000, 'k-2', 'order', 'k', 't', UTC_TIMESTAMP(6))`)
		require.NoError(t, err)
		s, f := openStore(t, dsn, ownTable()), event.Fetch{Limit: 10}
		stopClock(s)
		require.Empty(t, fetchSome(t, s, f).Events)

		require.NoError(t, late.Commit())
		write(t, db, "k-3")
		s.db.SetMaxOpenConns(1)
		cost := work(t, s, func() { require.Equal(t, []string{"k-1", "k-2", "k-3"}, ids(fetchSome(t, s, f).Events)) })
		require.Less(t, cost.reads, 2_000, "neither the scheduled rows nor the sent ones are read again")
	})
}

func TestFetch_ReportsARowThatCommittedLateAndFailedUnseen(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		s, f := openStore(t, dsn, ownTable()), event.Fetch{Limit: 10}
		late := lateEvent(t, db, "k-1", "k")
		_, err := db.ExecContext(t.Context(), "INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type) VALUES (90000, 'new', 'o', 'other', 't')")
		require.NoError(t, err)
		require.Empty(t, fetchSome(t, s, f).Doubts)
		require.NoError(t, late.Commit())
		_, err = db.ExecContext(t.Context(), "UPDATE outbox_events SET status = 'DEAD' WHERE event_id = 'k-1'")
		require.NoError(t, err)
		write(t, db, "k-2")
		require.Equal(t, []event.Doubt{{Row: "1", Key: "k", State: event.StateDead}}, fetchSome(t, s, f).Doubts)
	})
}

func TestFetch_FailsOnceIfAnotherServerAnswersWhileRowsAreInFlight(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable())
		write(t, db, "k-1", "k-2")
		f := event.Fetch{Limit: 10, Busy: []event.RowID{fetch(t, s, event.Fetch{Limit: 1})[0].Row}}
		s.moves.Observe(1 << 40)
		require.NoError(t, s.moves.Check(false)) // As if the first row had come from that server.
		_, err := s.Fetch(t.Context(), f)
		require.ErrorIs(t, err, primary.ErrMoved)
		require.Equal(t, []string{"k-2"}, ids(fetch(t, s, f)))
	})
}

// Services commit late or roll back, keys are blocked and reopened, and lanes change, with limits so low that reads skip rows
// all the time. Each Fetch must return exactly the first rows that the test itself knows to be sendable.
func TestFetch_SkipsNothingThatCanBeSent(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		random := rand.New(rand.NewPCG(tier.Seed(t), 45))
		dsn, db := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable(), inLanes)
		s.Limits = scan.Limits{Backlog: 2, SurveyRows: 8, SpanRows: 1, Spans: 4}
		now := stopClock(s)
		type ev struct {
			id, key string
			tx      *sql.Tx // nil once it has committed
			later   bool
		}
		var unsent []*ev
		var blocked []event.Blocked
		var owned []event.OwnLane
		sendable := func(e *ev) bool {
			return e.tx == nil && !e.later && !slices.ContainsFunc(blocked, func(b event.Blocked) bool { return b.Key == e.key }) &&
				slices.Contains(owned, event.OwnLane{Lane: event.LaneOf(e.key, testLanes)})
		}
		for step := range tier.Pick(400, 5_000) {
			key, open := fmt.Sprint("k", random.IntN(4)), slices.DeleteFunc(slices.Clone(unsent), func(e *ev) bool { return e.tx == nil })
			switch n := random.IntN(40); {
			case step == 0, n == 0:
				owned = nil
				for lane := range int32(testLanes) {
					if lane == 0 || random.IntN(3) > 0 {
						owned = append(owned, event.OwnLane{Lane: lane})
					}
				}
				require.NoError(t, s.Own(t.Context(), owned))
			case n < 3:
				if others := slices.DeleteFunc(slices.Clone(blocked), func(b event.Blocked) bool { return b.Key == key }); len(others) < len(blocked) {
					blocked = others
				} else {
					blocked = append(others, event.Blocked{Key: key, Head: "0"})
				}
			case n < 6 && len(open) > 0:
				e := open[random.IntN(len(open))]
				if n == 3 {
					require.NoError(t, e.tx.Rollback())
					unsent = slices.DeleteFunc(unsent, func(other *ev) bool { return other == e })
				} else {
					require.NoError(t, e.tx.Commit())
				}
				e.tx = nil
			case n < 26:
				e := &ev{id: fmt.Sprint("e", step), key: key, later: n > 18}
				if e.tx = lateEvent(t, db, e.id, e.key); e.later {
					_, err := e.tx.ExecContext(t.Context(), "UPDATE outbox_events SET next_retry_at = UTC_TIMESTAMP(6) + INTERVAL 1 DAY WHERE event_id = ?", e.id)
					require.NoError(t, err)
				}
				if n > 9 || len(open) > 3 {
					require.NoError(t, e.tx.Commit())
					e.tx = nil
				}
				unsent = append(unsent, e)
			default:
				*now = now.Add(time.Second)
				want, limit := []string{}, 1+random.IntN(5)
				unsent = slices.DeleteFunc(unsent, func(e *ev) bool {
					if len(want) == limit || !sendable(e) {
						return false
					}
					want = append(want, e.id)
					return true
				})
				got := fetchSome(t, s, event.Fetch{Limit: limit, Blocked: blocked}).Events
				require.Equal(t, want, ids(got), "step %d", step)
				for _, e := range got {
					settle(t, s, outcome(e, event.StateSent))
				}
			}
		}
	})
}
