package e2e

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

// awaitWaitingCommit waits until a commit waits for the standby.
func (r *pair) awaitWaitingCommit() {
	waiting := "information_schema.processlist WHERE state LIKE '%semi-sync ACK%' AND info IS NOT NULL"
	if r.isPostgres() {
		waiting = "pg_stat_activity WHERE wait_event = 'SyncRep'"
	}
	r.await("a commit that waits", func() (found bool) {
		require.NoError(r.t, r.db.QueryRow("SELECT COUNT(*) > 0 FROM "+waiting).Scan(&found))
		return found
	})
}

func TestStandby_EventWaitsUntilItsCommitIsReplicated(t *testing.T) {
	for _, mode := range relayModes {
		t.Run(mode, func(t *testing.T) {
			eachPair(t, replicatedServers, func(t *testing.T, r *pair) {
				r.useMode(mode)
				r.ownTable()
				p := r.startRelaying(mode)
				if r.isPostgres() { // the commit alone must hold the event back
					r.configure(r.db, "synchronized_standby_slots = ''")
				}
				r.servers("down", "b")
				committed := make(chan error, 1)
				go func() { committed <- writeEvent(context.WithoutCancel(t.Context()), r.db, "waits", "k0") }()
				r.awaitWaitingCommit()
				require.Never(t, func() bool { return len(r.records()) > 1 }, 3*time.Second, 500*time.Millisecond)
				if mode == "log-only" {
					p.Kill()
					p = r.start("run")
					_, ids, _ := r.diagnose()
					require.NotContains(t, ids, "log.position")
					require.Len(t, r.records(), 1)
				}
				r.servers("up", "b")
				require.NoError(t, <-committed)
				r.awaitPublished()
				require.Zero(t, p.stop())
			})
		})
	}
}

func TestStandby_MarkCountsOnlyOnceItIsReplicated(t *testing.T) {
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.ownTable()
		p := r.startRelaying("poll")
		r.awaitCount("status = 'SENT'", 1)
		require.Zero(t, p.stop())
		r.insert(2, 1)
		lock := r.holdTransaction("SELECT 1 FROM outbox_events FOR UPDATE") // The marks wait until the standby is down.
		p = r.start("run")
		r.await("the events", func() bool { return len(r.records()) == 3 })
		r.servers("down", "b")
		require.NoError(t, lock.Rollback())
		r.awaitWaitingCommit()
		// A commit whose client has given up becomes visible, as after the relay's own timeout.
		r.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
		r.awaitCount("status = 'SENT'", 3)
		time.Sleep(5 * time.Second) // enough for the relay to find its marks, and to forget the events if it trusts them
		r.servers("kill", "a")
		r.servers("up", "b")
		r.promote()
		r.insert(1, 1)
		r.awaitCount("status = 'SENT'", 4)
		r.awaitPublished()
		require.Zero(t, p.stop())
	})
}

func TestStandby_WildcardNameOnlyPausesTheLog(t *testing.T) {
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.useMode("log-only")
		r.ownTable()
		p := r.startRelaying("log-only")
		r.configure(r.db, "synchronous_standby_names = '*'")
		p.awaitLog("synchronous_standby_names")
		r.configure(r.db, "synchronous_standby_names = 'standby'")
		r.insert(2, 1)
		r.awaitPublished()
		require.Zero(t, p.stop())
	})
}

func TestStandby_IdleRelayLeavesADemotedPrimary(t *testing.T) {
	for _, route := range []string{"hosts", "proxy"} {
		t.Run(route, func(t *testing.T) {
			eachPair(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *pair) {
				if route == "proxy" {
					r.useProxy()
				}
				r.ownTable()
				p := r.startRelaying("poll")
				r.awaitCount("status = 'SENT'", 1)
				r.replicateAsynchronously()
				if r.isPostgres() {
					r.configure(r.db, "default_transaction_read_only = on")
				} else {
					r.demote()
				}
				r.promote()
				promoted := time.Now()
				r.insert(1, 1)
				r.awaitPublished()
				t.Logf("resumed after %.1f s", time.Since(promoted).Seconds())
				p.awaitLog("the database has a new primary")
			})
		})
	}
}

func TestFailoverSlot_OfAnEarlierReleaseIsConverted(t *testing.T) {
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.useMode("log-only")
		r.useHosts(r.a.Host + "," + r.b.Host)
		r.release = releases[1]
		r.ownTable()
		require.Zero(t, r.startRelaying("log-only").stop())
		r.release = nil
		require.Contains(t, r.finds("database.failover"), "converts it")
		p := r.startRelaying("log-only")
		r.awaitSlotCopy()
		r.finds("")
		r.demote()
		r.promote()
		r.insert(2, 1)
		r.awaitPublished()
		require.Zero(t, p.stop())
	})
}

func TestFailoverSlot_SurvivesOnAServerThatIsPromotedAgain(t *testing.T) {
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.useHosts(r.a.Host)
		r.useMode("log-only")
		r.ownTable()
		p := r.startRelaying("log-only")
		r.replicateAsynchronously()
		r.servers("down", "pair")
		require.NoError(t, script(`touch "$1/instances/$2/postgres-a/data/standby.signal"`, devDir(), r.instance))
		r.servers("up", "a")
		r.db = testdb.Open(t, r.url)
		r.exec("SELECT pg_promote()")
		r.insert(2, 1)
		r.awaitPublished()
		require.Zero(t, p.stop())
	})
}

func TestFailover_LostPositionIsReportedAndRecovered(t *testing.T) {
	eachPair(t, replicatedServers, func(t *testing.T, r *pair) {
		r.useMode("log-only")
		r.ownTable()
		p := r.startRelaying("log-only")
		r.replicateAsynchronously()
		r.servers("down", "b")
		r.insert(1, 1)
		r.awaitPublished()
		r.servers("kill", "a")
		require.NoError(t, p.Cmd.Process.Kill())
		r.servers("up", "b")
		r.promote()
		for range 10 { // MariaDB's sequence number passes the position
			r.insert(1, 1)
		}

		_, log, code := r.run("run", "--until-drained")
		require.Equal(t, 5, code, log)
		require.Contains(t, log, "source reset --snapshot")
		for _, command := range [][]string{{"status"}, {"source", "show"}} {
			out, _, _ := r.run(command...)
			require.Contains(t, out, "lost", command)
		}
		_, ids, _ := r.diagnose()
		require.Contains(t, ids, "log.position")

		r.ok("source", "reset", "--snapshot", "--yes")
		r.ok("run", "--until-drained")
		require.Subset(t, r.published()["k0"], r.stored()["k0"])
	})
}

func TestDoctor_NamesWhatAFailoverNeeds(t *testing.T) {
	eachPair(t, replicatedServers, func(t *testing.T, r *pair) {
		r.useMode("log-only")
		r.ownTable()
		r.startRelaying("log-only")
		r.awaitSlotCopy()
		report, ids, _ := r.diagnose()
		require.Empty(t, ids, "%+v", report)
		require.Contains(t, fmt.Sprint(report.Notes), "would survive")

		var want []string
		switch r.server {
		case onPostgres:
			r.configure(r.db, "synchronized_standby_slots = ''")
			r.configure(r.standby, "sync_replication_slots = off")
			want = []string{"synchronized_standby_slots = 'standby'", "sync_replication_slots = on"}
		default:
			side := map[string]string{onMySQL: "source", onMariaDB: "master"}[r.server]
			r.exec("SET GLOBAL rpl_semi_sync_" + side + "_wait_point = AFTER_COMMIT")
			_, err := r.standby.Exec("SET GLOBAL binlog_row_image = MINIMAL")
			require.NoError(t, err)
			want = []string{"wait_point = AFTER_SYNC", "binlog_row_image = FULL"}
		}
		fixes := r.finds("database.failover")
		for _, fix := range want {
			require.Contains(t, fixes, fix)
		}
	})
}

func TestHostList_EachHostsReasonIsShown(t *testing.T) {
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.ownTable()
		r.useHosts("[::1]:" + r.b.Port() + "," + r.a.Host + ",127.0.0.1:" + r.b.Port())
		r.ok("status")
		require.NoError(t, script(`echo 'host all all all reject' > "$1/instances/$2/postgres-a/data/pg_hba.conf"`, devDir(), r.instance))
		r.exec("SELECT pg_reload_conf()")
		r.useHosts(r.b.Host + "," + r.a.Host)
		_, log, code := r.run("run", "--until-drained")
		require.NotZero(t, code)
		require.Contains(t, log, "pg_hba.conf")
		require.Regexp(t, r.b.Host+".*read-only", log)
	})
}
