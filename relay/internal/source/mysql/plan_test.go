package mysql

import (
	"database/sql"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/state"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// effort is what a statement cost the server, whatever plan it chose: rows looked at and rows sorted.
type effort struct{ reads, sorted int }

// work measures what f costs on the store's only session.
func work(t *testing.T, s *testStore, f func()) effort {
	t.Helper()
	before := counters(t, s)
	f()
	after := counters(t, s)
	return effort{after.reads - before.reads, after.sorted - before.sorted}
}

func counters(t *testing.T, s *testStore) (e effort) {
	t.Helper()
	rows, err := s.db.QueryContext(t.Context(), "SHOW SESSION STATUS WHERE Variable_name LIKE 'Handler_read%' OR Variable_name = 'Sort_rows'")
	require.NoError(t, err)
	defer rows.Close()
	for rows.Next() {
		var name string
		var n int
		require.NoError(t, rows.Scan(&name, &n))
		if name == "Sort_rows" {
			e.sorted += n
		} else if name != "Handler_read_rnd_next" || n > 1000 { // SHOW STATUS itself reads a few hundred
			e.reads += n
		}
	}
	require.NoError(t, rows.Err())
	return e
}

// fill adds n rows of one state, many at once.
func (f *testTable) fill(t *testing.T, n int, in event.State, change string) {
	t.Helper()
	l := f.l
	names := fmt.Sprintf("%s, %s, %s, %s, %s, %s", col(l.cols.EventID), col(l.cols.AggregateID),
		col(l.cols.AggregateType), col(l.cols.EventType), col(l.cols.Payload), col(l.cols.Status))
	values := "UUID(), CONCAT('key-', n), 'order', 'OrderCreated', '{}', " + quote(state.Word(l.Values, in))
	if l.cols.Status != "" && l.is.FailedIsNew {
		names, values = names+", "+col(l.cols.Topic), values+", 'orders'"
	}
	_, err := f.db.ExecContext(t.Context(), `SET SESSION cte_max_recursion_depth = 1000000`)
	if err != nil { // MariaDB calls it otherwise
		_, err = f.db.ExecContext(t.Context(), `SET SESSION max_recursive_iterations = 1000000`)
	}
	require.NoError(t, err)
	_, err = f.db.ExecContext(t.Context(), fmt.Sprintf("INSERT INTO %s (%s) WITH RECURSIVE r (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM r WHERE n < %d) SELECT %s FROM r", l.table, names, n, values))
	require.NoError(t, err)
	if change != "" {
		_, err = f.db.ExecContext(t.Context(), fmt.Sprintf("UPDATE %s SET %s WHERE %s", l.table, change,
			col(l.cols.Status)+" = "+quote(state.Word(l.Values, in))))
		require.NoError(t, err)
	}
}

// The cost of a read depends neither on sent rows, nor on the backlog, nor on whether the statistics know of any.
func TestCase_C17_reads_stay_cheap(t *testing.T) {
	sent, backlog := 60_000, 20_000
	if testing.Short() || !tier.IsFull() {
		sent, backlog = 6_000, 4_000
	}
	onBoth(t, func(t *testing.T, v flavour) {
		for _, k := range kinds(v) {
			for _, claim := range []event.ClaimMode{event.ClaimSingle, event.ClaimRows} {
				if k.name != "own" && k.name != "article-mysql" {
					continue
				}
				t.Run(k.name+"/"+string(claim), func(t *testing.T) {
					p := &tables{t: t, flavour: v, kind: k}
					f := p.make(t)
					f.t = t
					f.db.SetMaxOpenConns(1)
					st, err := f.Open(t.Context(), event.StoreOptions{Claim: claim})
					require.NoError(t, err)
					s := st.(*testStore)
					s.db.SetMaxOpenConns(1)
					stopClock(s)

					f.fill(t, sent, event.StateSent, "")
					f.fill(t, 1000, event.StateDead, "")
					f.fill(t, 100, event.StateNew, "")
					var evs []*event.Event
					cost := work(t, s, func() { evs = fetch(t, s, event.Fetch{Limit: 1000, MaxBytes: 8 << 20}) })
					require.Len(t, evs, 100)
					t.Logf("100 new rows behind %d sent ones: %+v", sent, cost)
					require.Less(t, cost.reads, 2500, "the dead rows are listed once, and counted in the index")

					f.fill(t, backlog, event.StateNew, "")
					var busy []event.RowID
					for _, e := range evs {
						busy = append(busy, e.Row)
					}
					for range 3 {
						f := event.Fetch{Limit: 1000, MaxBytes: 8 << 20, Busy: busy}
						cost = work(t, s, func() { evs = fetch(t, s, f) })
						require.Len(t, evs, 1000)
						t.Logf("1000 of %d new rows, %d busy: %+v", backlog, len(busy), cost)
						require.Less(t, cost.reads, 6000)
						require.LessOrEqual(t, cost.sorted, 0, "nothing is sorted")
						for _, e := range evs {
							busy = append(busy, e.Row)
						}
					}
					var outs []event.Outcome
					for _, e := range evs {
						outs = append(outs, outcome(e, event.StateSent))
					}
					cost = work(t, s, func() { settle(t, s, outs...) })
					t.Logf("1000 marks: %+v", cost)
					require.Less(t, cost.reads, 8000)
				})
			}
		}
	})
}

// writeHot adds up to 25,600 events of the key hot.
func writeHot(t *testing.T, db *sql.DB, n int) {
	t.Helper()
	_, err := db.ExecContext(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type)
WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 160)
SELECT UUID(), 'order', 'hot', 't' FROM n a JOIN n b LIMIT ?`, n)
	require.NoError(t, err)
}

// lateEvent is written and not committed.
func lateEvent(t *testing.T, db *sql.DB, id, key string) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	_, err = tx.ExecContext(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type) VALUES (?, 'order', ?, 't')`, id, key)
	require.NoError(t, err)
	return tx
}

// A hot key that waits for a person does not make every read walk over its backlog, neither at the relay that has its
// lane nor at the others. A transaction that was open while they stepped over it commits, and then the next one of its
// key: they come in that order, however far back the first one is.
func TestPromise_P3_behind_a_blocked_backlog(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		earliest := lateEvent(t, db, "earliest", "early")
		writeHot(t, db, 25_000)
		one, other := openStore(t, dsn, ownTable()), openStore(t, dsn, ownTable(), inLanes)
		var lanes []event.OwnLane
		for lane := range int32(testLanes) {
			if lane != event.LaneOf("hot", testLanes) {
				lanes = append(lanes, event.OwnLane{Lane: lane})
			}
		}
		require.NoError(t, other.Own(t.Context(), lanes))
		blocked := []event.Blocked{{Key: "hot", Head: fetch(t, one, event.Fetch{Limit: 1})[0].Row}}
		*stopClock(one) = time.Now().Add(time.Hour) // Its survey has paused since the last read.
		stopClock(other)
		read := func(want ...string) {
			t.Helper()
			for s, f := range map[*testStore]event.Fetch{one: {Blocked: blocked}, other: {}} {
				var got []*event.Event
				for len(got) == 0 { // it may say that there is more
					got = fetch(t, s, f)
				}
				require.Equal(t, want, ids(got))
			}
		}
		k := lateEvent(t, db, "k-1", "k")
		write(t, db, "cold-1")
		read("cold-1")
		require.NoError(t, k.Commit())
		write(t, db, "k-2")
		read("k-1", "cold-1", "k-2")
		for _, s := range []*testStore{one, other} {
			s.db.SetMaxOpenConns(1)
			cost := work(t, s, func() { fetch(t, s, event.Fetch{Blocked: blocked}) })
			require.Less(t, cost.reads, 2_000, "the backlog is stepped over")
		}
		require.NoError(t, earliest.Commit())
		read("earliest", "k-1", "cold-1", "k-2")
		require.Len(t, fetch(t, one, event.Fetch{Reopened: blocked, Limit: 200}), 200)
	})
}

// However large a blocked backlog is, no statement walks over all of it, and a Fetch that ends on the way is not in vain.
func TestPromise_P6_steps_over_a_blocked_backlog(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable())
		writeHot(t, db, 25_000)
		write(t, db, "cold-1")
		f := event.Fetch{Limit: 100, Blocked: []event.Blocked{{Key: "hot", Head: "1"}}}
		s.db.SetMaxOpenConns(1)
		slowClock(s)
		for _, want := range [][]string{nil, nil, nil, {"cold-1"}} {
			var got []*event.Event
			cost := work(t, s, func() { got = fetch(t, s, f) })
			require.ElementsMatch(t, want, ids(got))
			require.Less(t, cost.reads, 25_000+10_000, "one step of the survey, or the read and a search for an anchor")
		}
	})
}

// A transaction commits behind a read that stepped over its row, then the next one of its key, and then so many events
// that the next read is a step again.
func TestPromise_P3_between_two_steps(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable())
		writeHot(t, db, 15_000)
		k := lateEvent(t, db, "k-1", "k")
		writeHot(t, db, 5_000)
		f := event.Fetch{Limit: 100, Blocked: []event.Blocked{{Key: "hot", Head: "1"}}}
		slowClock(s)
		for range 2 {
			require.Empty(t, fetch(t, s, f))
		}
		require.NoError(t, k.Commit())
		write(t, db, "k-2")
		writeHot(t, db, 10_000)
		stopClock(s)
		require.Equal(t, []string{"k-1", "k-2"}, ids(fetch(t, s, f)))
	})
}

// slowClock makes each statement seem slow, so that a Fetch ends after one.
func slowClock(s *testStore) {
	now := time.Now()
	s.Clock = func() time.Time {
		now = now.Add(250 * time.Millisecond)
		return now
	}
}

func TestFetch_LooksOnceAtWhatDiedLongAgo(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		dsn, db := v.newDatabase(t, "")
		s := openStore(t, dsn, ownTable())
		write(t, db, "dead-1")
		_, err := db.ExecContext(t.Context(), "UPDATE outbox_events SET status = 'DEAD'")
		require.NoError(t, err)
		_, err = db.ExecContext(t.Context(), "INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type) VALUES (90000, 'new', 'o', 'k', 't')")
		require.NoError(t, err)
		for _, want := range []int{1, 0} {
			got, err := s.Fetch(t.Context(), event.Fetch{Limit: 10})
			require.NoError(t, err)
			require.Len(t, got.Doubts, want)
		}
	})
}
