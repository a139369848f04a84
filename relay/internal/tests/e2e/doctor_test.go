package e2e

import (
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/ops/doctor"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// diagnose runs doctor. args override the defaults, which keep a slow machine from causing findings.
func (r *rig) diagnose(args ...string) (report preflight.Report, ids []string, code int) {
	r.t.Helper()
	if !slices.Contains(args, "--set") {
		args = append(args, "--set", "http.listen=off")
	}
	stdout, stderr, code := r.run(append([]string{"doctor", "-o", "json", "--max-age", "1h"}, args...)...)
	require.NoError(r.t, json.Unmarshal([]byte(stdout), &report), stderr)
	for _, f := range report.Findings {
		require.Contains(r.t, doctor.IDs(), f.ID)
		require.NotEmpty(r.t, diagnosis.Strings(f.Fix), f.ID)
		ids = append(ids, f.ID)
	}
	slices.Sort(ids)
	return report, slices.Compact(ids), code
}

// finds requires exactly these findings, and returns their fixes.
func (r *rig) finds(want string, args ...string) (fixes string) {
	r.t.Helper()
	report, ids, code := r.diagnose(args...)
	require.ElementsMatch(r.t, strings.Fields(want), ids, "%+v", report)
	require.Equal(r.t, 3*min(len(ids), 1), code, "%+v", report)
	for _, f := range report.Findings {
		fixes += strings.Join(diagnosis.Strings(f.Fix), "\n") + "\n"
	}
	return fixes
}

// cures requires these findings, applies the statements, settings and commands of their fixes, and requires silence.
func (r *rig) cures(want string, args ...string) {
	r.t.Helper()
	fixes := r.finds(want, args...)
	each := func(pattern string) [][]string {
		return regexp.MustCompile("(?m)"+pattern).FindAllStringSubmatch(fixes, -1)
	}
	for _, m := range each(`(?:^|: )((?:ALTER|CREATE|GRANT|SELECT|UPDATE) .*)`) {
		r.exec(m[1])
	}
	for _, m := range each(`^set ([a-z_.]+): (\w+)$`) {
		r.set(m[1], m[2])
	}
	for _, m := range each(`--add-config max.message.bytes=(\d+)`) {
		r.limitRecords(m[1])
	}
	for _, m := range each(`(?:^|: )postrider ((?:--set \S+ )*(run|events|prune|inbox|schema).*)`) {
		unattended := map[string]string{"run": " --until-drained", "events": " --yes", "prune": " --yes"}[m[2]]
		if strings.Contains(m[1], "events show") {
			unattended = ""
		}
		r.ok(strings.Fields(strings.NewReplacer("TOPICS", r.name+".expiring", "--dry-run", "").Replace(m[1]) + unattended)...)
	}
	r.finds("", args...)
}

func (r *rig) inYear(year int) string {
	if r.server == onSQLite {
		return fmt.Sprintf("'%d-01-01T00:00:00.000Z'", year)
	}
	return fmt.Sprintf("'%d-01-01 00:00:00'", year)
}

func TestDoctor_ReportsEveryStartupProblemAtOnce(t *testing.T) {
	onlyOn(t, []string{onPostgres, onPostgresNewest, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.finds("")
		if r.isPostgres() {
			r.exec("DROP INDEX outbox_events_retry_idx")
		} else {
			r.exec("DROP INDEX outbox_events_status_idx ON outbox_events")
		}
		r.exec("GRANT SELECT ON outbox_events TO " + r.unprivilegedUser())
		r.set("kafka.max.request.size", "1000000")
		r.limitRecords("2000")
		r.cures("table.privileges table.index kafka.message-size")
		text := r.ok("doctor", "--set", "http.listen=off")
		require.Regexp(t, `skipped +database.long-transaction: .*(PROCESS|pg_read_all_stats)`, text)
	})
}

func TestDoctor_Pitfalls(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		past, future := r.inYear(2020), r.inYear(2100)
		set := func(assignments string) { r.exec("UPDATE outbox_events SET " + assignments) }
		r.insert(300, 10)
		set("status = 'DEAD', retry_count = 16, last_error = 'too large' WHERE id = 1")
		r.cures("events.dead")
		set("status = 'FAILED', retry_count = 2, next_retry_at = " + past + " WHERE id = 2")
		r.cures("events.failed")
		set("status = 'FAILED', next_retry_at = " + future + " WHERE id = 3")
		r.cures("events.postponed")
		set("message_key = 'tenant'")
		r.finds("order.hot-key")
		r.finds("", "--ignore", "order.hot-key")
		set("message_key = event_id")
		r.finds("order.unstable-key")
		set("message_key = NULL, created_at = " + future)
		if !r.isPostgres() { // its columns carry a zone
			r.finds("table.time-zone", "--ignore", "events.stalled") // their age is unknown
		}
		set("created_at = " + past)
		set("status = 'SENDING', updated_at = " + past + ", next_retry_at = " + past + " WHERE id = 4")
		r.cures("events.stalled events.abandoned")
		r.set("relay.lanes", "4")
		r.cures("kafka.control-topic")

		set("kafka_partition = 9 WHERE id = 300")
		r.finds("order.partition-changed")
		r.exec("INSERT INTO inbox_events SELECT 'points', event_id, created_at FROM outbox_events")
		r.createTopic(r.name+".expiring", 1, map[string]*string{"retention.ms": kadm.StringPtr("86400000")})
		r.cures("inbox.growing", "--inbox")
		set("sent_at = " + past + ", updated_at = " + past)
		r.cures("outbox.growing order.partition-changed")
		r.exec("CREATE TABLE keyless AS SELECT * FROM inbox_events; DROP TABLE inbox_events; ALTER TABLE keyless RENAME TO inbox_events")
		r.cures("duplicates.inbox-key")
	})
}

func TestDoctor_BacklogOfBlockedKeysAsksForARepairNotARelay(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(3, 1)
	r.exec("UPDATE outbox_events SET created_at = " + r.inYear(2020))
	require.Contains(t, r.finds("events.stalled"), "postrider --set http.listen=off run")
	r.exec("UPDATE outbox_events SET status = 'DEAD' WHERE id = 1")
	fixes := r.finds("events.stalled events.dead")
	require.Contains(t, fixes, "--status FAILED,DEAD")
	require.NotContains(t, fixes, "postrider --set http.listen=off run")
	r.exec("UPDATE outbox_events SET status = 'SENDING', updated_at = created_at, next_retry_at = created_at WHERE id = 2")
	require.NotContains(t, r.finds("events.abandoned events.dead", "--ignore", "events.stalled"), "postrider --set http.listen=off run", "no relay reclaims it behind the dead event")
}

func TestDoctor_RetriedEventThatIsDueAsksForARelay(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(3, 1)
	r.exec("UPDATE outbox_events SET created_at = " + r.inYear(2020))
	r.exec("UPDATE outbox_events SET status = 'DEAD' WHERE id = 1")
	r.ok("events", "retry", "--status", "DEAD", "--yes")
	r.cures("events.stalled")
}

func TestDoctor_MappedAndPartitionedTables(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.legacyTable("id SERIAL, event_id VARCHAR(64), aggregate_id VARCHAR(64), payload TEXT, " + legacyState)
		if r.server == onSQLite {
			r.exec("CREATE UNIQUE INDEX ids ON outbox_events (event_id)")
		}
		want := "table.index"
		if r.server == onMySQL || r.server == onMariaDB {
			r.exec("ALTER TABLE outbox_events CONVERT TO CHARACTER SET latin1")
			want += " table.warning"
		}
		r.cures(want)
		r.exec("INSERT INTO outbox_events (event_id, status) VALUES ('a', 'NEW'), ('b', 'READY')")
		r.finds("events.unknown-status events.stalled") // an event of unknown age waits, and no relay runs
		if r.server == onSQLite {
			return
		}
		r.exec("UPDATE outbox_events SET event_id = 'a', status = 'NEW'")
		r.finds("duplicates.event-id events.stalled")
		r.exec("DELETE FROM outbox_events WHERE id = 2")
		r.exec("UPDATE outbox_events SET status = 'SENT'")
		if r.isPostgres() {
			r.exec("ALTER SEQUENCE outbox_events_id_seq AS int; UPDATE outbox_events SET id = 2000000000")
			r.cures("table.id-range")
		}
		r.set("relay.after_send", "delete")
		r.finds("")

		r = newRig(t, r.server)
		r.ok("schema", "apply", "--partitioned")
		r.insert(1100, 10)
		r.finds("")
	})
}

func TestDoctor_LongTransaction(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onPostgres, onMySQL, onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		tx, err := r.db.Begin()
		require.NoError(t, err)
		defer tx.Rollback()
		_, err = tx.Exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type) VALUES ('a', 'a', 'a', 'a')")
		require.NoError(t, err)
		r.finds("")
		exits := func(want int) func() bool {
			return func() bool { _, _, code := r.diagnose("--max-age", "1s"); return code == want }
		}
		r.await("the transaction to be reported", exits(3))
		_, statement, _ := strings.Cut(r.finds("database.long-transaction", "--max-age", "1s"), ":\n")
		r.exec(statement)
		r.await("the session to end", exits(0))
	})
}

func TestDoctor_RejectedMarks(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.exec("ALTER TABLE outbox_events ADD CONSTRAINT unsent CHECK (sent_at IS NULL)")
		r.insert(1, 1)
		listen := "http.listen=" + r.start("run").awaitLog(`"http":"(?:http://)?([\d.:]+)`)[1]
		reports := func(want ...string) func() bool {
			return func() bool { _, ids, _ := r.diagnose("--set", listen); return slices.Equal(ids, want) }
		}
		r.await("the finding", reports("duplicates.unmarked"))
		r.await("the finding without HTTP", func() bool { _, ids, _ := r.diagnose(); return slices.Contains(ids, "duplicates.unmarked") })
		r.exec("ALTER TABLE outbox_events DROP CONSTRAINT unsent")
		r.await("silence", reports())
	})
}

func TestDoctor_TailPrivileges(t *testing.T) {
	eachTailedDatabase(t, nil, func(t *testing.T, r *rig) {
		r.useTailAccount()
		r.cures("log.setup")
	})
}

func TestDoctor_LogOnlyCreatesNothing(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		r.ok("schema", "apply", "--set", "relay.after_send=mark")
		r.set("topic", r.name+"_missing")
		r.finds("table.open kafka.topic")
		r.set("relay.create_topics.partitions", "1")
		r.set("relay.create_topics.replication_factor", "1")
		r.cures("table.open") // so the first run created no table
		topics, err := r.admin.ListTopics(t.Context())
		require.NoError(t, err)
		require.False(t, topics.Has(r.name+"_missing") || topics.Has(r.name+".postrider"))
		if r.isPostgres() {
			var n int
			require.NoError(t, r.db.QueryRow("SELECT count(*) + (SELECT count(*) FROM pg_publication) FROM pg_replication_slots WHERE database = current_database()").Scan(&n))
			require.Zero(t, n)
		}
		r.set("topic", r.name)
		r.drainLog()
		r.finds("")
		r.await("the stopped relay to be reported", func() bool {
			_, ids, _ := r.diagnose("--max-age", "1s")
			return slices.Contains(ids, "log.position")
		})
		if r.isPostgres() {
			r.await("the slot to be released", func() bool {
				var active bool
				return r.db.QueryRow("SELECT active FROM pg_replication_slots WHERE database = current_database()").Scan(&active) == nil && !active
			})
			r.set("relay.after_send", "mark")
			report, ids, _ := r.diagnose()
			require.Subset(t, ids, []string{"log.slot", "table.mode"})
			r.exec(report.Findings[0].Fix[2].String())
			r.set("relay.after_send", "leave")
			r.finds("log.position")
		}
	})
}

func TestDoctor_LeavesASQLiteFileUnchanged(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		path := filepath.Join(r.dir, "outbox.db")
		r.finds("database.connection")
		require.NoFileExists(t, path)
		r.ownTable()
		r.exec("PRAGMA journal_mode = DELETE")
		before, err := os.ReadFile(path)
		require.NoError(t, err)
		r.finds("")
		after, err := os.ReadFile(path)
		require.NoError(t, err)
		require.True(t, slices.Equal(before, after))
	})
}

func TestDoctor_ChecksOneServerWhileTheOtherIsDown(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		silent, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer silent.Close()
		down := silent.Addr().String()
		r.set("kafka.max.request.size", "1000000")
		r.limitRecords("2000")
		_, ids, code := r.diagnose("--database-url", "postgres://app@"+down+"/app?connect_timeout=1")
		require.Equal(t, []string{"database.connection", "kafka.message-size"}, ids)
		require.Equal(t, 6, code)

		_, _, code = r.diagnose("--bootstrap-servers", down, "--timeout", "1s")
		require.Equal(t, 1, code)

		r.set("kafka.request.timeout.ms", "1000")
		report, ids, code := r.diagnose("--bootstrap-servers", down)
		require.Equal(t, []string{"kafka.connection", "table.open"}, ids)
		require.Contains(t, report.Skipped, preflight.Skipped{ID: "kafka.*", Reason: diagnosis.Say("cannot connect to Kafka")})
		require.Equal(t, 6, code)
	})
}

// The test broker has no authorizer and no peers, so this uses an in-process cluster.
func TestDoctor_ACLsAndReplication(t *testing.T) {
	tier.Full(t)
	onlyOn(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		cluster, err := kfake.NewCluster(kfake.NumBrokers(3), kfake.SeedTopics(1, r.name), kfake.EnableSASL(), kfake.EnableACLs(),
			kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "app", "app"))
		require.NoError(t, err)
		defer cluster.Close()
		r.ownTable()
		r.brokers = cluster.ListenAddrs()[0]
		admin := kadm.NewClient(r.kafkaClient(kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism())))
		defer admin.Close()
		r.set("kafka.bootstrap.servers", r.brokers)
		r.set("kafka.security.protocol", "SASL_PLAINTEXT")
		r.set("kafka.sasl.mechanism", "PLAIN")
		r.set("kafka.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="app";`)
		grant := func(commands string) (n int) {
			for _, m := range regexp.MustCompile(`principal '(\S+)' ((?:--operation \w+ )+)--(\S+) '(\S+)'( --resource-pattern-type prefixed)?`).FindAllStringSubmatch(commands, -1) {
				acl := kadm.NewACLs().Allow(m[1]).AllowHosts("*").ResourcePatternType(kadm.ACLPatternLiteral)
				if m[5] != "" {
					acl.ResourcePatternType(kadm.ACLPatternPrefixed)
				}
				map[string]func(...string) *kadm.ACLBuilder{"topic": acl.Topics, "group": acl.Groups, "transactional-id": acl.TransactionalIDs}[m[3]](m[4])
				for name := range strings.FieldsSeq(strings.ReplaceAll(m[2], "--operation", "")) {
					var op kadm.ACLOperation
					require.NoError(t, op.UnmarshalText([]byte(name)))
					_, err := admin.CreateACLs(t.Context(), acl.Operations(op))
					require.NoError(t, err)
				}
				n++
			}
			return n
		}
		fixes := r.finds("kafka.acl")
		require.Equal(t, 4, grant(fixes), fixes)
		r.finds("")
		report, _, _ := r.diagnose()
		require.Equal(t, 1, grant(fmt.Sprint(report.Skipped)), "DescribeConfigs")
		require.Contains(t, r.finds("kafka.replication"), "min.insync.replicas=2")
		_, err = admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "min.insync.replicas", Value: kadm.StringPtr("2")}}, r.name)
		require.NoError(t, err)
		r.finds("")
	})
}
