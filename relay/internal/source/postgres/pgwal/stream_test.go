package pgwal

import (
	"runtime"
	"strings"
	"testing"

	"github.com/jackc/pglogrepl"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const ourSlot = " FROM pg_replication_slots WHERE slot_name = '$slot'"

func lsnOf(p cdc.Position) string { return "'" + strings.Fields(p.Log)[0] + "'" }

func TestOnlyInsertsAreRead_AndOtherStatementsKeepWorking(t *testing.T) {
	eachServer(t, plainTable+"; ALTER TABLE outbox ALTER payload SET STORAGE EXTERNAL", func(r *rig) {
		at := r.init()
		r.exec("INSERT INTO outbox (payload) VALUES (repeat('x', 9000))", "UPDATE outbox SET k = 'other'",
			insert(1, 1)+"; DELETE FROM outbox", "TRUNCATE outbox", "VACUUM FULL outbox", "SET synchronous_commit = off", insert(2, 2))
		require.Equal(r, []string{strings.Repeat("x", 9000), "1", "2"}, payloads(r.drain(at)))
	})
}

func TestPartitionsAreReadThroughTheRoot(t *testing.T) {
	eachServer(t, plainTable+" PARTITION BY LIST (k); CREATE TABLE a PARTITION OF outbox FOR VALUES IN ('k')", func(r *rig) {
		at := r.init()
		r.exec(insert(1, 1), "CREATE TABLE b (payload text, k text, id uuid); ALTER TABLE outbox ATTACH PARTITION b DEFAULT",
			"INSERT INTO b VALUES ('2', 'b', gen_random_uuid())", "DELETE FROM outbox", "DROP TABLE a", insert(3, 3))
		require.Equal(r, numbers(1, 3), payloads(r.drain(at)))

		s := r.open(at)
		r.exec("CREATE UNLOGGED TABLE c PARTITION OF outbox FOR VALUES IN ('c')")
		gap := r.gap(r.failure(s), "unlogged")
		_, err := r.log().Accept(r.ctx, at, gap)
		r.fix(err, "unlogged")
		r.open(at)
		require.NoError(r, r.tryInit())
	})
}

func TestResumeInsideACopy(t *testing.T) {
	eachServer(t, plainTable, func(r *rig) {
		at := r.init()
		_, err := r.db.PgConn().CopyFrom(r.ctx, strings.NewReader(strings.Join(numbers(1, 1000), "\n")), "COPY outbox (payload) FROM STDIN")
		require.NoError(r, err)
		r.exec(insert(1001, 1002))
		all := r.drain(at)
		require.Equal(r, numbers(1, 1002), payloads(all))
		for _, done := range []int{500, 1000, 1001} {
			s := r.open(at)
			at = all[done-1].After
			s.Confirm(at)
			r.await("SELECT confirmed_flush_lsn = " + lsnOf(at) + ourSlot)
			require.Equal(r, all[done:], r.drain(at))
			require.NotErrorIs(r, r.failure(s), cdc.ErrPositionLost, "the former reader is displaced")
		}
	})
}

func TestSpilledTransactionsArriveInCommitOrderWithoutRollbacks(t *testing.T) {
	eachServer(t, plainTable, func(r *rig) {
		r.param("logical_decoding_work_mem", "64kB")
		at, other := r.init(), r.connect()
		r.exec("BEGIN", insert(1001, 1500), "SAVEPOINT s", insert(-500, -1), "ROLLBACK TO s")
		r.execOn(other, "BEGIN", insert(-5000, -1), "ROLLBACK", insert(1, 1000))
		r.exec("DO $$ BEGIN "+insert(-500, -1)+"; RAISE 'no'; EXCEPTION WHEN OTHERS THEN END $$", insert(1501, 1505), "COMMIT")
		require.Equal(r, numbers(1, 1505), payloads(r.drain(at)))
	})
}

func TestSlotAdvancesOnAnIdleOutbox(t *testing.T) {
	eachServer(t, plainTable, func(r *rig) {
		at := r.init()
		s := r.open(at)
		r.exec("CREATE TABLE busy AS SELECT generate_series(1, 5000)")
		passed, err := r.log().Barrier(r.ctx)
		require.NoError(r, err)
		require.False(r, passed(at))
		lag, err := r.log().Lag(r.ctx, at)
		require.NoError(r, err)
		require.Greater(r, lag.BehindBytes, int64(100_000))
		require.GreaterOrEqual(r, lag.RetainedBytes, lag.BehindBytes)
		for !passed(at) {
			at = r.next(s).After
		}
		s.Confirm(at)
		r.await("SELECT confirmed_flush_lsn = " + lsnOf(at) + ourSlot)
		r.exec(insert(1, 1))
		require.Equal(r, numbers(1, 1), payloads(r.drain(at)))
	})
}

func TestStalledReaderStaysConnectedAndConfirmsNothing(t *testing.T) {
	tier.Full(t)
	eachServer(t, plainTable, func(r *rig) {
		r.param("wal_sender_timeout", "3s")
		at := r.init()
		r.exec("INSERT INTO outbox (payload) SELECT repeat('x', 100000) FROM generate_series(1, 600)")
		s := r.open(at)
		r.await("SELECT reply_time > backend_start + '9s' FROM pg_stat_replication WHERE pid = (SELECT active_pid" + ourSlot + ")")
		require.Equal(r, "true", r.value("SELECT confirmed_flush_lsn = "+lsnOf(at)+ourSlot))
		b, err := s.Next(r.ctx, 1000, 1<<30)
		require.NoError(r, err)
		n := len(b.Changes)
		require.LessOrEqual(r, n, bufferBytes/100000+1)
		for ; !b.CaughtUp; n += len(b.Changes) {
			b = r.next(s)
		}
		require.Equal(r, 600, n)
	})
}

func TestMillionEventTransactionNeedsLittleMemory(t *testing.T) {
	tier.Full(t)
	r := newRig(t, testdb.Required(t, oldest), plainTable)
	at := r.init()
	r.exec(insert(1, 1_000_000))
	s, n := r.open(at), 0
	var m runtime.MemStats
	for b := (cdc.Batch{}); !b.CaughtUp; n += len(b.Changes) {
		if b = r.next(s); n/100_000 != (n+len(b.Changes))/100_000 {
			runtime.GC()
			runtime.ReadMemStats(&m)
			require.Less(t, m.HeapAlloc, uint64(64<<20))
		}
	}
	require.Equal(t, 1_000_000, n)
}

func TestGapsAreReportedAsALostPosition(t *testing.T) {
	t.Parallel()
	const drop = "SELECT pg_drop_replication_slot('$slot')"
	for name, statements := range map[string][]string{
		"slot dropped":          {drop},
		"slot recreated":        {drop, insert(1, 1), "SELECT pg_create_logical_replication_slot('$slot', 'pgoutput')"},
		"slot advanced":         {insert(1, 1), "SELECT pg_replication_slot_advance('$slot', pg_current_wal_lsn())"},
		"publication recreated": {"DROP PUBLICATION $slot", insert(1, 1), "CREATE PUBLICATION $slot FOR TABLE outbox"},
		"publication paused":    {"ALTER PUBLICATION $slot SET (publish = '')", insert(1, 1), "ALTER PUBLICATION $slot SET (publish = 'insert')"},
		"table added again":     {"ALTER PUBLICATION $slot DROP TABLE outbox", insert(1, 1), "ALTER PUBLICATION $slot ADD TABLE outbox"},
		"table recreated":       {"DROP TABLE outbox; " + plainTable, insert(1, 1)},
	} {
		t.Run(name, func(t *testing.T) {
			eachServer(t, plainTable, func(r *rig) {
				at, l := r.init(), r.log()
				var s cdc.Stream
				if !strings.HasPrefix(name, "slot") {
					s = r.open(at)
				}
				if r.exec(statements...); s != nil {
					require.ErrorIs(r, r.failure(s), cdc.ErrPositionLost)
				}
				_, err := l.Open(r.ctx, at)
				require.ErrorIs(r, err, cdc.ErrPositionLost)
				_, err = l.Lag(r.ctx, at)
				require.ErrorIs(r, err, cdc.ErrPositionLost)

				at = r.init()
				r.exec(insert(2, 2))
				require.Equal(r, numbers(2, 2), payloads(r.drain(at)))
			})
		})
	}
}

func TestPositionOfAnotherServerIsLost(t *testing.T) {
	eachServer(t, plainTable, func(r *rig) {
		p, err := parsePosition(r.init())
		require.NoError(r, err)
		other, future := p, p
		other.server, future.lsn = "1.1", p.lsn+1<<40
		for _, at := range []cdc.Position{other.encode(), future.encode(), {Log: "binlog.000001:4"}, {}} {
			_, err := r.log().Open(r.ctx, at)
			require.ErrorIs(r, err, cdc.ErrPositionLost)
		}
	})
}

func TestAlteredAndRenamedTable(t *testing.T) {
	eachServer(t, "CREATE TABLE outbox (extra int, id serial, k text, payload text)", func(r *rig) {
		at := r.init()
		r.exec(insert(1, 1)+"; ALTER TABLE outbox DROP extra, ADD more int; "+insert(2, 2),
			"ALTER TABLE outbox ALTER payload TYPE bytea USING payload::bytea", "INSERT INTO outbox (payload) VALUES ('3')")
		require.Equal(r, numbers(1, 3), payloads(r.drain(at)))

		s := r.open(at)
		r.exec("ALTER TABLE outbox RENAME payload TO body", "INSERT INTO outbox (body) VALUES ('4')")
		require.ErrorContains(r, r.failure(s), `"new|old"`)
		r.options.Table.Columns.Payload = "body|payload"

		s = r.open(at)
		r.exec("ALTER TABLE outbox RENAME TO renamed", "INSERT INTO renamed (body) VALUES ('5')")
		require.ErrorContains(r, r.failure(s), "was renamed or dropped")
		r.options.Table.Name = "renamed"
		require.Equal(r, numbers(1, 5), payloads(r.drain(at)))
	})
}

func TestSnapshotMeetsTheStreamExactly(t *testing.T) {
	eachServer(t, plainTable, func(r *rig) {
		r.exec(insert(1, 4500))
		stop, written := make(chan struct{}), make(chan int, 1)
		go func() {
			n := 4500
			defer func() { written <- n }()
			for ; ; n++ {
				select {
				case <-stop:
					return
				default:
				}
				if _, err := r.db.Exec(r.ctx, insert(n+1, n+1)); err != nil {
					return
				}
			}
		}()
		var got []string
		at, err := r.log().Init(r.ctx, func(events []*event.Event) error {
			require.LessOrEqual(r, len(events), snapshotEvents)
			for _, e := range events {
				got = append(got, string(e.Payload))
			}
			return nil
		})
		close(stop)
		n := <-written
		require.NoError(r, err)
		require.Equal(r, numbers(1, n), append(got, payloads(r.drain(at))...))
	})
}

func TestStoredNamesNeverChange(t *testing.T) {
	require.Equal(t, "postrider_my_outbox_5155cc7b", objectName("app", "My-Outbox"))
	require.LessOrEqual(t, len(objectName("app", strings.Repeat("x", 200))+"_tmp4294967295"), 63)
	p := position{origin{"7.1", "16400.750"}, pglogrepl.LSN(1<<32 | 0xAB), 3}
	require.Equal(t, cdc.Position{Log: "1/AB 7.1 16400.750", Ordinal: 3}, p.encode())
}

func FuzzPositionRoundTrip(f *testing.F) {
	f.Add("1/AB 7.1 16400.750", int64(3))
	f.Add("/  ", int64(-1))
	f.Fuzz(func(t *testing.T, log string, ordinal int64) {
		p, err := parsePosition(cdc.Position{Log: log, Ordinal: ordinal})
		if err != nil {
			require.ErrorIs(t, err, cdc.ErrPositionLost)
			return
		}
		again, err := parsePosition(p.encode())
		require.NoError(t, err)
		require.Equal(t, p, again)
	})
}

func TestSnapshotOfARewrittenTableFails(t *testing.T) {
	eachServer(t, plainTable+"; "+insert(1, 1), func(r *rig) {
		l := r.log()
		table, _, err := l.inspect(r.ctx)
		require.NoError(r, err)
		r.exec("BEGIN ISOLATION LEVEL REPEATABLE READ")
		exported := r.value("pg_export_snapshot()")
		r.execOn(r.connect(), "ALTER TABLE outbox ADD n serial")
		require.ErrorContains(r, l.snapshot(r.ctx, table, exported, func([]*event.Event) error { return nil }), "rewritten")
	})
}
