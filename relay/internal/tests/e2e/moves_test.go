package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestNewCluster_GetsExactlyWhatTheOldOneLacks(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	brokers := newRig(t, onSQLite).secondCluster()
	for _, mode := range []string{"poll", "log-only"} {
		t.Run(mode, func(t *testing.T) {
			eachDatabase(t, nil, func(t *testing.T, r *rig) {
				if r.server == onSQLite && mode != "poll" {
					t.Skip("SQLite has no change log")
				}
				r.dropSlotsAtEnd()
				r.useMode(mode)
				r.ownTable()
				relay := r.startRelaying(mode)
				stop := r.keepWriting()
				r.await("some events", func() bool { return len(r.published()["k1"]) > 20 })
				require.Zero(t, relay.stop())
				if mode == "log-only" {
					require.NoError(t, writeEvent(t.Context(), r.db, "deleted", "gone"))
					r.exec("DELETE FROM outbox_events WHERE event_id = 'deleted'")
				}

				moved := r.at(r.url)
				moved.brokers = brokers
				moved.connectKafka()
				moved.set("kafka.bootstrap.servers", brokers)
				if mode == "log-only" {
					require.Equal(t, "source resume", moved.runPrinted(moved.refusedStart()))
				}
				relay = moved.start("run")
				moved.await("some events", func() bool { return len(moved.published()["k1"]) > 20 })
				stop()
				require.Zero(t, relay.stop())
				moved.drainLog()
				want := r.stored()
				if mode == "log-only" {
					want["gone"] = []string{"deleted"}
				}
				require.Equal(t, want, followedBy(r.published(), moved.published()))
			})
		})
	}
}

func TestNewCluster_LaterRecoveryFromTheTableRepeatsNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.dropSlotsAtEnd()
	r.useMode("log-only")
	r.set("relay.lanes", "2")
	r.ownTable()
	r.drainLog()
	r.insert(5, 2)
	r.drainLog()
	r.forgetOutbox()
	topic := r.name + "_new"
	r.createTopic(topic, 1, nil)
	r.set("topic", topic) // It has none of the earlier records, as on a new cluster.
	want := r.insert(2, 2)
	require.Equal(t, "source resume", r.drainAfterMove())

	r.await("the slot to be dropped", func() bool {
		_, err := r.db.Exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()")
		return err == nil
	})
	want = followedBy(want, r.insert(3, 2))
	require.Contains(t, r.ok("source", "resume", "--dry-run"), "3 events")
	require.Equal(t, "source resume", r.drainAfterMove())
	onNewCluster := *r
	onNewCluster.name = topic
	require.Equal(t, want, onNewCluster.published())
}

func TestRestore_DumpIntoTheSameBinlogRepeatsNothing(t *testing.T) {
	t.Parallel()
	for _, server := range []string{onMySQL, onMariaDB} {
		for _, target := range []string{"in place", "into another database"} {
			t.Run(server+"/"+target, func(t *testing.T) {
				if server != onMySQL || target != "in place" {
					tier.Full(t)
				}
				t.Parallel()
				r := newRig(t, server)
				r.useMode("log-only")
				r.set("relay.lanes", "2")
				r.ownTable()
				r.drainLog()
				started := r.column("SELECT UNIX_TIMESTAMP()")[0]
				r.insert(5, 2)
				r.drainLog()
				r.insert(3, 2) // These are in the log twice, and must be published once.
				r.await("the next second, as the catalog has no finer time", func() bool { return r.column("SELECT UNIX_TIMESTAMP()")[0] != started })

				restored := r.transferDatabase(r.name+"_dump", false)
				if target == "in place" {
					for _, table := range r.column("SHOW TABLES") {
						r.exec("DROP TABLE " + table)
					}
					for _, statement := range restored.copyTables(r.column("SELECT DATABASE()")[0]) {
						r.exec(statement)
					}
					restored = r
				}
				restored.insert(2, 2)
				require.Equal(t, "source resume", restored.drainAfterMove())
				require.Equal(t, restored.stored(), restored.published())
				restored.verifyReport(0)
			})
		}
	}
}

func TestExpiredOffsets_UnmarkedEventIsNotRepeated(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.set("relay.lanes", "2")
	r.set("relay.shutdown_timeout", "1s")
	r.ownTable()
	r.exec("ALTER TABLE outbox_events ADD CONSTRAINT no_mark CHECK (event_id <> 'e1' OR status <> 'SENT')")
	want := r.insert(2, 2)
	relay := r.start("run")
	r.awaitCount("status = 'SENT'", 1)
	relay.awaitMetric("outbox_unmarked_events 1")
	relay.stop()
	r.expireOffsets()
	r.exec("ALTER TABLE outbox_events DROP CONSTRAINT no_mark")
	r.drainLog()
	require.Equal(t, want, r.published())
	require.Zero(t, r.count("status <> 'SENT'"))

	r.expireOffsets()
	other := r.transferDatabase(r.name+"_copy", false)
	require.Contains(t, other.refusedStart(), "belongs to", "the binding outlasts the offsets")

	// Resetting the offsets with Kafka's own tools frees the name.
	r.rewindOffsets()
	other.drainLog()
	require.Equal(t, want, r.published())
}

func TestSQLite_RecreatedFileIsRelayed(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.discoverTenants()
	tenant, _ := r.addTenant("a")
	r.ownTable()
	want := tenant.insert(3, 1)
	r.start("run")
	tenant.awaitTopic(want)

	file := filepath.Join(r.dir, tenant.name)
	require.NoError(t, tenant.db.Close())
	for _, suffix := range []string{"", "-wal", "-shm"} {
		require.NoError(t, os.RemoveAll(file+suffix))
	}
	tenant.db = testdb.Open(t, "sqlite:"+file)
	r.ok("schema", "apply", "--set=outboxes=[]", "--database-url=sqlite:"+file)
	tenant.awaitTopic(followedBy(want, tenant.insert(2, 1)))
}

func TestStatus_DoesNotCountAnotherOutboxsRelay(t *testing.T) {
	t.Parallel()
	first, second := newRig(t, onSQLite), newRig(t, onSQLite)
	first.ownTable()
	second.ownTable()
	listen := "--set=http.listen=" + first.start("run").awaitLog(`"http":"(127\.0\.0\.1:\d+)`)[1]
	relays := func(r *rig) []any { return logOps{r}.result("status", listen)["relays"].([]any) }
	require.Len(t, relays(first), 1)
	require.Empty(t, relays(second))
}

func TestDoctor_ReportsTheLogRetentionInLogOnlyMode(t *testing.T) {
	eachLogOps(t, replicatedServers, func(t *testing.T, r logOps) {
		r.ownTable()
		report, _, _ := r.diagnose()
		require.True(t, slices.ContainsFunc(slices.Concat(report.Notes, report.Findings), func(f preflight.Finding) bool {
			return f.ID == "log.retention" && (strings.Contains(f.Evidence.String(), "binlog_expire_logs_seconds") || strings.Contains(f.Evidence.String(), "max_slot_wal_keep_size is 4GB"))
		}), report)
	})
}

func TestDoctor_GivesTheOrderOfAnUpgradeInLogOnlyMode(t *testing.T) {
	eachLogOps(t, []string{onPostgres}, func(t *testing.T, r logOps) {
		r.ownTable()
		report, _, _ := r.diagnose()
		require.Equal(t, r.isPostgres(), slices.ContainsFunc(report.Notes, func(f preflight.Finding) bool {
			return f.ID == "log.upgrade" && strings.Contains(f.Evidence.String(), "postrider --set http.listen=off source resume")
		}))
	})
}

// These tables keep no receipt and no header, so a replay looks much like a row that a restore has made unsent.
func TestExpiredOffsets_ReplayIsStillPublished(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"last error", "topic column", "companion"} {
		t.Run(name, func(t *testing.T) {
			eachDatabase(t, []string{map[string]string{"last error": onSQLite}[name]}, func(t *testing.T, r *rig) {
				r.createMapped(redirectTables[name])
				r.redirectOne()
				r.requireRedirected(1)
				r.expireOffsets()
				r.requireReplayRedirected(2)
			})
		})
	}
}

// Without the relays' own offsets, all progress is read, also that of rows which were marked long ago.
func TestExpiredOffsets_OldProgressDoesNotCancelAReplay(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*rig){"expired": (*rig).expireOffsets, "rewound": (*rig).rewindOffsets} {
		for _, next := range []string{"run --until-drained", "lanes reset --yes"} {
			t.Run(name+"/"+next, func(t *testing.T) {
				eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
					const events = 900 // Their progress does not fit the offset metadata.
					r.createMapped(redirectTables["last error"])
					r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
						WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < %d)
						SELECT CONCAT('e', i), 'Order', 'k', 'Created', '{}' FROM n ORDER BY i`, events))
					r.drainLog()
					lose(r)
					r.ok("events", "replay", "e450", "--yes", "--no-header")
					r.ok(strings.Fields(next)...)
					r.drainLog()
					require.Equal(t, []string{"e450"}, r.published()["k"][events:])
				})
			})
		}
	}
}
