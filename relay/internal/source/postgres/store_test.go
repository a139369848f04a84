package postgres

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/postgres/pgscan"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// write inserts plain events of the given ids, key "k" unless "id:key" says another.
func (s *space) write(ids ...string) {
	s.Helper()
	conn := s.conn()
	for _, id := range ids {
		id, key, ok := strings.Cut(id, ":")
		if !ok {
			key = "k"
		}
		_, err := conn.Exec(s.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ($1, 'order', $2, 'T', '{}')`, id, key)
		require.NoError(s, err)
	}
	require.NoError(s, conn.Close(s.Context()))
}

func (s *space) fetch(st *testStore, busy ...event.RowID) []*event.Event {
	s.Helper()
	var evs []*event.Event
	for {
		f := event.Fetch{Limit: 100, MaxBytes: 1 << 20, Busy: busy}
		for _, e := range evs {
			f.Busy = append(f.Busy, e.Row)
		}
		got, err := st.Fetch(s.Context(), f)
		require.NoError(s, err)
		evs = append(evs, got.Events...)
		if !got.More {
			return evs
		}
	}
}

func names(evs []*event.Event) []string {
	out := []string{}
	for _, e := range evs {
		out = append(out, e.ID)
	}
	return out
}

func (s *space) settle(st *testStore, state event.State, evs ...*event.Event) {
	s.Helper()
	var outs []event.Outcome
	for _, e := range evs {
		outs = append(outs, event.Outcome{Row: e.Row, EventID: e.ID, Claim: e.Claim, From: e.State, State: state, Attempt: state != event.StateSent})
	}
	lost, err := st.Settle(s.Context(), outs)
	require.NoError(s, err)
	require.Empty(s, lost)
}

// until repeats an act that something in the background must make succeed.
func until(t testing.TB, what string, done func() bool) {
	t.Helper()
	deadline := time.Now().Add(20 * time.Second)
	tick := time.NewTicker(20 * time.Millisecond)
	defer tick.Stop()
	for !done() {
		require.True(t, time.Now().Before(deadline), "waited in vain for %s", what)
		<-tick.C
	}
}

// TestStore_NoKey: events without any key have no gate and come again when they are handed back.
func TestStore_NoKey(t *testing.T) {
	t.Parallel()
	for _, claim := range []event.ClaimMode{event.ClaimSingle, event.ClaimRows} {
		t.Run(string(claim), func(t *testing.T) {
			t.Parallel()
			s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL()+"; ALTER TABLE outbox_events ALTER aggregate_id DROP NOT NULL")
			exec(t, s.conn(), "INSERT INTO outbox_events (event_id, aggregate_type, event_type) SELECT 'e' || g, 'order', 'T' FROM generate_series(1, 5) g")
			st := s.open(func(o *event.StoreOptions) { o.Claim = claim })
			evs := s.fetch(st)
			require.Equal(t, []string{"e1", "e2", "e3", "e4", "e5"}, names(evs))
			require.Nil(t, evs[0].Key)
			s.settle(st, event.StateSent, evs[0], evs[1])
			s.settle(st, event.StateFailed, evs[2])
			if claim == event.ClaimRows {
				lost, err := st.Settle(t.Context(), []event.Outcome{{Row: evs[3].Row, EventID: evs[3].ID, Claim: evs[3].Claim, From: evs[3].State, State: event.StateNew}})
				require.NoError(t, err)
				require.Empty(t, lost)
			}
			// Four is busy no more, and nobody names a key that reopens; five still is.
			require.Equal(t, []string{"e3", "e4"}, names(s.fetch(st, evs[4].Row)))
		})
	}
}

// TestStore_Cursor: a relay that starts again begins where the last one was, not at the beginning, and a row
// that was not committed then is not lost.
func TestStore_Cursor(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		for _, ddl := range []string{ownDDL(), articleDDL} {
			table := ownTable()
			if ddl == articleDDL {
				table = articleTable()
			}
			s := newSpace(t, url, ddl)
			opened := func() *testStore { return s.open(func(o *event.StoreOptions) { o.Table = table }) }
			fill(t, s, 20_000)
			st := opened()
			drain(t, st, 20_000, 2000)
			slow, err := s.conn().Begin(t.Context())
			require.NoError(t, err)
			_, err = slow.Exec(t.Context(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('slow', 'order', 'k', 'T', '{}')`)
			require.NoError(t, err)
			s.write("quick")
			require.Equal(t, []string{"quick"}, names(s.fetch(st)))
			require.NoError(t, st.Close())

			st = opened()
			require.Equal(t, []string{"quick"}, names(s.fetch(st)), "read, not settled")
			low, _ := st.scanner.Low()
			require.GreaterOrEqual(t, low, int64(20_000), "not from the beginning")
			require.NoError(t, st.Close())
			st = opened()
			evs := s.fetch(st)
			s.settle(st, event.StateSent, evs...)
			require.NoError(t, slow.Commit(t.Context()))
			require.Equal(t, []string{"slow"}, names(s.fetch(st)), "known to be missing, or to be open")
			require.Zero(t, st.SweepFound())
		}
	})
}

// TestStore_TableEmptied: ids that count from the beginning again are noticed.
func TestStore_TableEmptied(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	s.write("a", "b", "c")
	st := s.open()
	s.settle(st, event.StateSent, s.fetch(st)...)
	until(t, "the keeper to know the sequence", func() bool { return st.keeper.seen.Load() > 0 })
	exec(t, s.conn(), "TRUNCATE outbox_events RESTART IDENTITY")
	s.write("d")
	until(t, "the new row", func() bool { return len(s.fetch(st)) == 1 })

	s.settle(st, event.StateSent, s.fetch(st)...)
	require.NoError(t, st.Close())
	exec(t, s.conn(), "TRUNCATE outbox_events RESTART IDENTITY")
	exec(t, s.conn(), "UPDATE outbox_cursor SET low_id = 1000")
	s.write("e")
	st = s.open()
	c, err := st.Counts(t.Context(), 10)
	require.NoError(t, err)
	require.EqualValues(t, 1, c.New.Value)
	require.Equal(t, []string{"e"}, names(s.fetch(st)), "the cursor of the old table is not believed")
}

// TestStore_SequenceStepsBack: a replica that took over lacks the last ids. The events that get them are read at once, without
// the history below, and a key that waits there goes on waiting.
func TestStore_SequenceStepsBack(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	sent := func(name string, n int) {
		exec(t, s.conn(), fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, status)
			SELECT '%s' || g, 'order', 'l', 'T', 'SENT' FROM generate_series(1, %d) g`, name, n))
	}
	st := s.open()
	st.keeper.long = 10
	s.write("dead")
	dead := s.fetch(st)[0]
	s.settle(st, event.StateDead, dead)
	s.write("waits")
	sent("early", 100)
	closed := []event.Blocked{{Key: "k", Head: dead.Row}}
	fetch := func(f event.Fetch) []string {
		f.Limit, f.MaxBytes = 1000, 1<<20
		got, err := st.Fetch(t.Context(), f)
		require.NoError(t, err)
		return names(got.Events)
	}
	require.Empty(t, fetch(event.Fetch{Blocked: closed}))
	require.EqualValues(t, 102, st.scanner.View().Cursor)
	until(t, "the keeper to know the sequence", func() bool { return st.keeper.seen.Load() == 102 })

	func() { // A sweep that had already checked the sequence would find the new rows itself.
		st.keeper.mu.Lock()
		defer st.keeper.mu.Unlock()
		exec(t, s.conn(), "DELETE FROM outbox_events WHERE id > 92; SELECT setval('outbox_events_id_seq', 92)")
		s.write("new1:m", "new2:m")
	}()
	until(t, "the step back", func() bool { return st.scanner.View().Cursor < 92 })
	require.EqualValues(t, 92-10, st.scanner.View().Cursor, "behind ten that were sent")
	require.Equal(t, []string{"new1", "new2"}, fetch(event.Fetch{Blocked: closed}))
	require.Equal(t, []string{"waits"}, fetch(event.Fetch{Busy: []event.RowID{pgscan.RowID(93), pgscan.RowID(94)}, Reopened: closed}))
	require.Zero(t, st.SweepFound())
}

// TestStore_Sweep: what a person makes new below the cursor is found.
func TestStore_Sweep(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		for _, ddl := range []string{ownDDL(), articleDDL} {
			s := newSpace(t, url, ddl)
			st := s.open(func(o *event.StoreOptions) {
				if ddl == articleDDL {
					o.Table = articleTable()
				}
			})
			st.keeper.pause = 0
			s.write("sent", "dead", "kept:l")
			evs := s.fetch(st)
			s.settle(st, event.StateSent, evs[0], evs[2])
			s.settle(st, event.StateDead, evs[1])
			s.write("busy:m")
			busy := s.fetch(st)
			require.Equal(t, []string{"busy"}, names(busy))
			exec(t, s.conn(), "UPDATE outbox_events SET status = 'NEW' WHERE event_id IN ('sent', 'dead')")
			var got []string
			until(t, "the rows made new by hand", func() bool {
				got = append(got, names(s.fetch(st, busy[0].Row))...)
				return len(got) >= 2
			})
			require.Equal(t, []string{"sent", "dead"}, got)
			require.EqualValues(t, 2, st.SweepFound())
		}
	})
}

// TestStore_LockLost: the owner is told when its session ends, and another relay gets the table.
func TestStore_LockLost(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	one, two := s.open(), s.open(func(o *event.StoreOptions) { o.Relay = "relay-2" })
	lost, err := one.Acquire(t.Context(), func(string) { t.Error("nobody holds it") })
	require.NoError(t, err)
	holder := make(chan string, 1)
	acquired := make(chan error, 1)
	go func() {
		_, err := two.Acquire(t.Context(), func(h string) { holder <- h })
		acquired <- err
	}()
	h := <-holder
	require.Contains(t, h, "postrider/relay-1, claim: single")
	require.Contains(t, h, "since")
	endLockSession(t, s, one)
	select {
	case <-lost:
	case <-time.After(20 * time.Second):
		require.Fail(t, "the loss was not noticed")
	}
	require.NoError(t, <-acquired)
}

// endLockSession ends the sessions that hold the table for the kind of a store.
func endLockSession(t *testing.T, s *space, st *testStore) {
	t.Helper()
	l := st.tableLock()
	exec(t, s.conn(), fmt.Sprintf(`DO $$ DECLARE holder int; BEGIN
		FOR holder IN SELECT pid FROM pg_locks WHERE locktype = 'advisory' AND granted AND classid = %d AND objid = %d LOOP
			PERFORM pg_terminate_backend(holder);
			WHILE EXISTS (SELECT FROM pg_locks WHERE pid = holder) LOOP PERFORM pg_sleep(0.01); END LOOP;
		END LOOP; END $$`, l.table, l.peers))
}

// TestStore_LockRetaken: relays that share a table go on when the session ends that keeps others away, once it is
// taken anew; if others came first they do not.
func TestStore_LockRetaken(t *testing.T) {
	t.Parallel()
	for _, claim := range []event.ClaimMode{event.ClaimRows, event.ClaimLanes} {
		t.Run(string(claim), func(t *testing.T) {
			t.Parallel()
			s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
			gate := newProxy(t, s.url)
			shared := func(o *event.StoreOptions) { o.URL, o.Claim, o.Lanes = gate.url, claim, testLanes }
			one, other := s.open(shared), s.open()
			if claim == event.ClaimLanes {
				require.NoError(t, one.Own(t.Context(), ownedLanes(0, testLanes)))
			}
			lost, err := one.Acquire(t.Context(), func(string) { t.Error("nobody holds it") })
			require.NoError(t, err)
			s.write("a:1")
			s.settle(one, event.StateSent, s.fetch(one)...)
			endLockSession(t, s, one)
			until(t, "the lock is taken anew", func() bool {
				one.owner.Suspect()
				l, n := one.tableLock(), 0
				err := s.conn().QueryRow(t.Context(), "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory' AND granted AND classid = $1 AND objid = $2",
					l.table, l.peers).Scan(&n)
				require.NoError(t, err)
				return n > 0
			})
			until(t, "reading goes on", func() bool { return !one.owner.Away() })
			s.write("b:2")
			require.Len(t, s.fetch(one), 1)

			gate.swallowReplies() // now a relay of another mode comes first
			endLockSession(t, s, one)
			until(t, "the loss is noticed", one.owner.Away)
			_, err = one.Fetch(t.Context(), event.Fetch{Limit: 1, MaxBytes: 1})
			require.ErrorIs(t, err, errAway)
			_, err = other.Acquire(t.Context(), func(string) {})
			require.NoError(t, err)
			gate.heal()
			select {
			case <-lost:
			case <-time.After(20 * time.Second):
				require.Fail(t, "another relay has the table, and this one goes on")
			}
		})
	}
}

// TestStore_TableReplaced: a relay whose table is made anew behind its name (pg_restore --clean) must begin anew, and so
// must one that waits for the table. Until there is another, it waits for the table to come back.
func TestStore_TableReplaced(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		claim   event.ClaimMode
		through string
	}{"single": {event.ClaimSingle, servers[0]}, "lanes": {event.ClaimLanes, servers[0]}, "pooled": {event.ClaimLanes, "POSTRIDER_TEST_PGBOUNCER"}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSpace(t, testdb.Required(t, servers[0]), ownDDL())
			through := func(o *event.StoreOptions) {
				o.URL, o.Claim, o.Lanes = testdb.Required(t, c.through), c.claim, testLanes
				o.Table.Name = s.schema + "." + o.Table.Name
			}
			one, two := s.open(through), s.open()
			lost, err := one.Acquire(t.Context(), func(string) { t.Error("nobody holds it") })
			require.NoError(t, err)
			replaced := func() (yes bool) {
				require.NoError(t, s.conn().QueryRow(t.Context(), "SELECT "+one.tableLock().replaced).Scan(&yes))
				return yes
			}
			require.False(t, replaced())
			exec(t, s.conn(), "DROP TABLE outbox_events")
			require.False(t, replaced())
			exec(t, s.conn(), ownDDL())
			require.True(t, replaced())
			select {
			case <-lost:
			case <-time.After(20 * time.Second):
				require.Fail(t, "the relay goes on with what it knows of the table before")
			}
			_, err = two.Acquire(t.Context(), func(string) {})
			require.ErrorIs(t, err, errReplaced)
		})
	}
}

// TestCase_C16_Memory: rows that are stored compressed do not flood the memory: what comes beyond the bound is
// dropped as it comes, and weighed better the next time.
func TestCase_C16_Memory(t *testing.T) {
	// Not parallel: it measures the heap of the whole process.
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), articleDDL)
	const n, size, budget = 60, 2 << 20, 8 << 20
	exec(t, s.conn(), fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
		SELECT 'e' || g, 'order', 'k' || g, 'T', jsonb_build_object('pad', repeat('x', %d)) FROM generate_series(1, %d) g`, size, n))
	st := s.open(func(o *event.StoreOptions) { o.Table = articleTable() })
	var before, after runtime.MemStats
	seen := 0
	for reads := 0; seen < n; reads++ {
		require.Less(t, reads, 2*n)
		runtime.ReadMemStats(&before)
		got, err := st.Fetch(t.Context(), event.Fetch{Limit: 500, MaxBytes: budget})
		require.NoError(t, err)
		runtime.ReadMemStats(&after)
		var sum int64
		for _, e := range got.Events {
			sum += e.Size()
		}
		require.LessOrEqual(t, sum, int64(budget))
		seen += len(got.Events)
		s.settle(st, event.StateSent, got.Events...)
	}
	require.Less(t, after.HeapInuse, uint64(200<<20))
}

// TestSettle_LostReply: a mark whose reply was lost is in the table once, and no claim was lost by it.
func TestSettle_LostReply(t *testing.T) {
	t.Parallel()
	for _, claim := range []event.ClaimMode{event.ClaimSingle, event.ClaimRows, event.ClaimLanes} {
		t.Run(string(claim), func(t *testing.T) {
			t.Parallel()
			s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
			gate := newProxy(t, s.url)
			st := s.open(func(o *event.StoreOptions) { o.URL, o.Claim, o.Lanes = gate.url, claim, testLanes })
			if claim == event.ClaimLanes {
				require.NoError(t, st.Own(t.Context(), ownedLanes(0, testLanes)))
			}
			s.write("a:1", "b:2", "c:3", "d:4")
			evs := s.fetch(st)
			require.Len(t, evs, 4)
			var outs []event.Outcome
			for i, state := range []event.State{event.StateSent, event.StateFailed, event.StateDead, event.StateNew} {
				outs = append(outs, event.Outcome{Row: evs[i].Row, EventID: evs[i].ID, Claim: evs[i].Claim, From: evs[i].State, State: state,
					Attempt: state == event.StateFailed || state == event.StateDead, RetryAfter: time.Hour, Receipt: event.Receipt{Topic: "t", Offset: 7}})
			}
			gate.swallowReplies()
			_, err := st.Settle(t.Context(), outs)
			require.Error(t, err)
			gate.heal()
			var lost []event.RowID
			until(t, "a connection", func() bool {
				lost, err = st.Settle(t.Context(), outs)
				return err == nil
			})
			require.Empty(t, lost, "the marks are our own")
			rows, err := st.List(t.Context(), event.Filter{})
			require.NoError(t, err)
			require.Equal(t, []event.State{event.StateSent, event.StateFailed, event.StateDead, event.StateNew},
				[]event.State{rows[0].State, rows[1].State, rows[2].State, rows[3].State})
			require.Equal(t, []int{0, 1, 1, 0}, []int{rows[0].RetryCount, rows[1].RetryCount, rows[2].RetryCount, rows[3].RetryCount})
		})
	}
}

// TestSettle_GivenUp: marks that failed and are not written again do not make later ones dear for good.
func TestSettle_GivenUp(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	st := s.open()
	s.write("a")
	evs := s.fetch(st)
	outs := []event.Outcome{{Row: evs[0].Row, EventID: "a", From: event.StateNew, State: event.StateSent}}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	_, err := st.Settle(over, outs)
	require.Error(t, err)
	require.Empty(t, s.fetch(st, evs[0].Row))
	require.False(t, st.fresh(outs), "they may be written again")
	require.Len(t, s.fetch(st), 1)
	require.True(t, st.fresh(outs))
}

// TestCase_C13_IDsBeginAnew: an outcome that comes late does not meet the event that has the id of its row by then.
func TestCase_C13_IDsBeginAnew(t *testing.T) {
	t.Parallel()
	deleted := ownTable()
	deleted.AfterSend = "delete"
	all := shapes()
	plain := all[slices.IndexFunc(all, func(sh shape) bool { return sh.name == "plain" })].table
	for _, c := range []struct {
		name, ddl string
		table     event.Table
		claim     event.ClaimMode
	}{
		{"single", ownDDL(), ownTable(), event.ClaimSingle},
		{"rows", ownDDL(), ownTable(), event.ClaimRows},
		{"lanes", ownDDL(), ownTable(), event.ClaimLanes},
		{"deleted when sent", ownDDL(), deleted, event.ClaimSingle},
		{"without states", plainDDL, plain, event.ClaimSingle},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), c.ddl)
			opened := func() *testStore {
				st := s.open(func(o *event.StoreOptions) { o.Table, o.Claim, o.Lanes = c.table, c.claim, testLanes })
				if c.claim == event.ClaimLanes {
					require.NoError(t, st.Own(t.Context(), ownedLanes(0, testLanes)))
				}
				return st
			}
			st := opened()
			s.write("old1:1", "old2:2", "old3:3")
			evs := s.fetch(st)
			require.Len(t, evs, 3)
			exec(t, s.conn(), "TRUNCATE outbox_events RESTART IDENTITY")
			s.write("new1:1", "new2:2", "new3:3")
			for _, states := range [][]event.State{
				{event.StateSent, event.StateSent, event.StateSent}, {event.StateSent, event.StateFailed, event.StateDead},
			} {
				var outs []event.Outcome
				for i, e := range evs {
					outs = append(outs, event.Outcome{Row: e.Row, EventID: e.ID, Claim: e.Claim, From: e.State, State: states[i], RetryAfter: time.Hour})
				}
				lost, err := st.Settle(t.Context(), outs)
				require.NoError(t, err)
				require.Len(t, lost, 3)
			}
			if m := st.reader.memory; m != nil {
				require.Empty(t, m.Snapshot(), "of another event")
			}
			require.Equal(t, []string{"new1", "new2", "new3"}, names(s.fetch(opened())))
		})
	}
}

// TestStore_CountsBehindAGap: what waits is seen however long a transaction has been open and however much was sent since.
func TestStore_CountsBehindAGap(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	const bound = 10
	exec(t, s.conn(), "BEGIN; INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type) VALUES ('open', 'order', 'k', 'T')")
	exec(t, s.conn(), fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, status)
		SELECT 'sent' || g, 'order', 'k', 'T', 'SENT' FROM generate_series(1, %d) g`, bound*sqlstore.WindowFactor))
	st := s.open()
	require.Empty(t, s.fetch(st))
	exec(t, s.conn(), `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, created_at)
		SELECT 'waits' || g, 'order', 'k', 'T', now() - interval '1 hour' FROM generate_series(1, 5) g`)
	low, _ := st.scanner.Low()
	require.EqualValues(t, 1, low)
	c, err := st.Counts(t.Context(), bound)
	require.NoError(t, err)
	require.Equal(t, event.Count{Value: 5, Exact: true}, c.New)
	require.InDelta(t, time.Hour, c.OldestPendingAge, float64(time.Minute))
}

// TestStore_LockedTable: a lock that a person holds ends in an error after the statement timeout, and reading
// goes on when it is gone.
func TestStore_LockedTable(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	s.write("a")
	// On a busy machine any statement may exceed this timeout, so the steps that must succeed are retried.
	var st *testStore
	until(t, "the store to open", func() bool {
		st, _ = openWithDriver(t.Context(), s.options(func(o *event.StoreOptions) { o.StatementTimeout = 300 * time.Millisecond }))
		return st != nil
	})
	defer st.Close()
	fetched := func() bool {
		got, err := st.Fetch(t.Context(), event.Fetch{Limit: 10, MaxBytes: 1 << 20})
		return err == nil && slices.Equal([]string{"a"}, names(got.Events))
	}
	until(t, "the event", fetched)
	tx, err := s.conn().Begin(t.Context())
	require.NoError(t, err)
	_, err = tx.Exec(t.Context(), "LOCK TABLE outbox_events IN ACCESS EXCLUSIVE MODE")
	require.NoError(t, err)
	_, err = st.Fetch(t.Context(), event.Fetch{Limit: 1, MaxBytes: 1})
	require.ErrorContains(t, err, "statement timeout")
	require.NoError(t, tx.Rollback(t.Context()))
	until(t, "the event after the lock is gone", fetched)
}

// TestStore_IDDrawnBeforeInsert: an id that a transaction draws first and inserts later, as some mappers do, is waited for
// like any other, and later events of its key come after it.
func TestStore_IDDrawnBeforeInsert(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), articleDDL)
	st := s.open(func(o *event.StoreOptions) { o.Table = articleTable() })
	conn := s.conn()
	exec(t, conn, "BEGIN; SELECT nextval('outbox_events_id_seq')")
	s.write("other:x")
	s.settle(st, event.StateSent, s.fetch(st)...)
	exec(t, conn, "INSERT INTO outbox_events (id, event_id, aggregate_type, aggregate_id, event_type, payload) VALUES (1, 'slow', 'order', 'k', 'T', '{}'); COMMIT")
	s.write("next")
	require.Equal(t, []string{"slow", "next"}, names(s.fetch(st)))
}

// TestStore_BusySessions: only a session that is at work is left out when the holders of missing ids are looked for. An idle
// one may have died, and a service's may have its number now.
func TestStore_BusySessions(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	st := s.open()
	s.write("a")
	evs := s.fetch(st)
	row, err := s.conn().Begin(t.Context())
	require.NoError(t, err)
	_, err = row.Exec(t.Context(), "SELECT FROM outbox_events FOR UPDATE")
	require.NoError(t, err)
	marked := make(chan struct{})
	go func() {
		defer close(marked)
		s.settle(st, event.StateSent, evs...)
	}()
	until(t, "the mark that waits", func() bool {
		var waits bool
		err := s.conn().QueryRow(t.Context(), "SELECT EXISTS (SELECT FROM pg_locks WHERE NOT granted AND pid = ANY ($1))", st.db.busy.list()).Scan(&waits)
		require.NoError(t, err)
		return waits
	})
	require.NoError(t, row.Rollback(t.Context()))
	<-marked
	until(t, "all sessions to be idle", func() bool { return len(st.db.busy.list()) == 0 })
}

// TestStore_TwoPhaseCommit: an event whose transaction is prepared after the cursor has passed it comes with its commit,
// before the later ones of its key.
func TestStore_TwoPhaseCommit(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		s := newSpace(t, url, ownDDL())
		conn := s.conn()
		var most string
		require.NoError(t, conn.QueryRow(t.Context(), "SHOW max_prepared_transactions").Scan(&most))
		if most == "0" {
			t.Skip("the server takes no prepared transactions: start it anew with dev/servers")
		}
		st := s.open()
		exec(t, conn, "BEGIN; INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type) VALUES ('slow', 'order', 'k', 'T')")
		s.write("other:x")
		s.settle(st, event.StateSent, s.fetch(st)...)
		exec(t, conn, "PREPARE TRANSACTION '"+s.schema+"'")
		require.Empty(t, s.fetch(st))
		exec(t, conn, "COMMIT PREPARED '"+s.schema+"'")
		s.write("next")
		require.Equal(t, []string{"slow", "next"}, names(s.fetch(st)))
	})
}

// TestStore_SilentServer: a server that takes what it is sent and says nothing is given up in the time of a statement,
// and reading goes on where one answers.
func TestStore_SilentServer(t *testing.T) {
	t.Parallel()
	s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ownDDL())
	gate := newProxy(t, s.url)
	st := s.open(func(o *event.StoreOptions) { o.URL = gate.url })
	st.keeper.every = time.Hour // It would read the timeout while the test changes it.
	s.write("a")
	require.Empty(t, s.fetch(st, s.fetch(st)[0].Row))
	returns := func(what string, call func() error) (err error) {
		ended := make(chan error, 1)
		go func() { ended <- call() }()
		select {
		case err = <-ended:
		case <-time.After(time.Minute):
			require.FailNow(t, what+" waits for a server that is gone")
		}
		return err
	}

	// Only the read that gets no response has a short timeout.
	gate.silence()
	usual := st.db.patience
	st.db.patience = time.Second
	require.ErrorContains(t, returns("Fetch", func() error {
		_, err := st.Fetch(t.Context(), event.Fetch{Limit: 1, MaxBytes: 1})
		return err
	}), "no response from the server for 1s")
	st.db.patience = usual
	s.settle(st, event.StateSent, s.fetch(st)...)

	// This session is not released before Close returns, so a Close that waited for it would hang.
	stuck, err := st.db.pool.Acquire(t.Context())
	require.NoError(t, err)
	defer stuck.Release()
	gate.silence()
	require.NoError(t, returns("Close", st.Close))
}

// TestStore_ModeChanged: rows that relays with claims left behind are taken over by a relay without.
func TestStore_ModeChanged(t *testing.T) {
	t.Parallel()
	for _, ddl := range []string{ownDDL(), articleDDL} {
		s := newSpace(t, testdb.Required(t, "POSTRIDER_TEST_POSTGRES"), ddl)
		table := func(o *event.StoreOptions) {
			o.ClaimTimeout = time.Second
			if ddl == articleDDL {
				o.Table = articleTable()
			}
		}
		s.write("a:1", "b:2", "c:3")
		old := s.open(table, func(o *event.StoreOptions) { o.Claim = event.ClaimRows })
		evs := s.fetch(old)
		require.Len(t, evs, 3)
		s.settle(old, event.StateSent, evs[1])
		require.NoError(t, old.Close())
		st := s.open(table)
		var got []*event.Event
		until(t, "the abandoned claims", func() bool {
			var busy []event.RowID
			for _, e := range got {
				busy = append(busy, e.Row)
			}
			got = append(got, s.fetch(st, busy...)...)
			return len(got) == 2
		})
		require.Equal(t, []string{"a", "c"}, names(got))
		s.settle(st, event.StateSent, got...)
		rows, err := st.List(t.Context(), event.Filter{States: []event.State{event.StateSent}})
		require.NoError(t, err)
		require.Len(t, rows, 3)
	}
}
