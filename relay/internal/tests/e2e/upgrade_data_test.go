package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// In these tests a release writes data, and the checkout's binary then continues from it without a migration.

var commentLines = regexp.MustCompile(`(?m)^--.*\n`)

func TestUpgrade_ReleasedMigrationsAreUnchanged(t *testing.T) {
	eachRelease(t, "schema apply", func(t *testing.T, rel *release) {
		files, err := filepath.Glob(rel.path(t, "schema/*/*.sql"))
		require.NoError(t, err)
		require.NotEmpty(t, files)
		for _, file := range files {
			name := strings.TrimPrefix(file, rel.path(t, ""))
			text, err := os.ReadFile(checkout + name)
			require.NoError(t, err)
			require.Equal(t, commentLines.ReplaceAllString(rel.file(t, name), ""), commentLines.ReplaceAllString(string(text), ""), name)
		}
	})
}

// eventTable is an outbox that the scenario of leaveFailures can run on.
type eventTable struct {
	*rig
	columns string             // further columns to fill
	values  func(n int) string // their values for event n
	repair  string             // the table in which an operator corrects an event, if not the outbox
}

// write inserts an event for each key. A key that ends in "!" gets an event that Kafka cannot accept.
func (e eventTable) write(keys string) {
	for key := range strings.FieldsSeq(keys) {
		e.written++
		key, invalid := strings.CutSuffix(key, "!")
		topic, more := "NULL", ""
		if invalid {
			topic = "'not a topic'"
		}
		if e.values != nil {
			more = ", " + e.values(e.written)
		}
		e.exec(fmt.Sprintf("INSERT INTO %s (event_id, aggregate_type, aggregate_id, event_type, payload, topic%s) VALUES ('e%d', 'Order', '%s', 'OrderCreated', '{}', %s%s)",
			e.table, e.columns, e.written, key, topic, more))
	}
}

// leaveFailures leaves a sent event, a dead one that blocks another, a discarded one, and one that is not read yet.
func (e eventTable) leaveFailures() {
	e.write("ok dead! dead discarded! discarded")
	e.drainLog()
	e.ok("events", "discard", "e4", "--reason", "obsolete", "--yes")
	e.drainLog()
	e.write("ok")
}

// requireResumed checks that the states of leaveFailures still hold, and can be repaired.
func (e eventTable) requireResumed() {
	e.t.Helper()
	e.write("ok dead discarded")
	table := e.table
	if e.repair != "" {
		table = e.repair
	}
	e.exec("UPDATE " + table + " SET topic = NULL WHERE topic IS NOT NULL") // an event whose state was lost would now be published
	e.drainLog()
	want := map[string][]string{"ok": {"e1", "e6", "e7"}, "discarded": {"e5", "e9"}}
	require.Equal(e.t, want, e.published())
	require.Equal(e.t, []string{"e2"}, e.listedIDs("DEAD"))
	require.Equal(e.t, []string{"e4"}, e.listedIDs("DISCARDED"))

	e.ok("events", "retry", "e2")
	e.drainLog()
	want["dead"] = []string{"e2", "e3", "e8"}
	require.Equal(e.t, want, e.published())
}

func TestUpgrade_ResumesOwnTable(t *testing.T) {
	eachRelease(t, "run", func(t *testing.T, rel *release) {
		for claim, always := range map[string]string{"lanes": onPostgres, "single": "", "rows": ""} {
			t.Run(claim, func(t *testing.T) {
				t.Parallel()
				rel.on(t, everyDatabase, always, func(t *testing.T, r *rig) {
					r.set("relay.claim", claim)
					r.ownTable()
					table := eventTable{rig: r}
					table.leaveFailures()
					views := []string{"schema status", "events list", "events show e2 --payload"}
					if rel.has(t, "events audit") {
						views = append(views, "events audit")
					}
					r.upgrade(views...)
					table.requireResumed()
				})
			})
		}
	})
}

// mappedKey is a primary key of a mapped table. The text of its values is stored in the companion table and in Kafka.
type mappedKey struct {
	postgres, mysql, sqlite string // the type of column k
	value                   string // with %d for the event's number
	composite               bool   // of n and k
	always                  string
}

var mappedKeys = map[string]mappedKey{
	"integer":    {postgres: "bigint", mysql: "BIGINT", sqlite: "INTEGER", value: "-%d"},
	"text":       {postgres: "text", mysql: "VARCHAR(64)", sqlite: "TEXT", value: "'é, 100%% %d'"},
	"uuid":       {postgres: "uuid", mysql: "CHAR(36)", sqlite: "TEXT", value: "'0198c0de-0000-7000-8000-%012d'"},
	"binary":     {mysql: "BINARY(16)", sqlite: "BLOB", value: "x'00ff%028d'"},
	"bytea":      {postgres: "bytea", value: `'\x00ff%028d'`},
	"decimal":    {postgres: "numeric(12, 2)", mysql: "DECIMAL(12, 2)", value: "%d.50"},
	"date":       {postgres: "date", mysql: "DATE", value: "'%04d-03-01'", composite: true},
	"local time": {postgres: "timestamp", mysql: "DATETIME(6)", sqlite: "DATETIME", value: "'2026-03-01 12:00:00.%04d'", composite: true},
	"instant":    {postgres: "timestamptz", mysql: "TIMESTAMP(6)", value: "'2026-03-01 12:00:00.%04d'", composite: true, always: onPostgres},
}

// create makes and maps a table that records only the time of sending.
func (k mappedKey) create(r *rig) eventTable {
	keyType, timeType, id := k.mysql, "DATETIME(6)", "k"
	if r.isPostgres() {
		keyType, timeType = k.postgres, "timestamptz"
		r.exec("ALTER DATABASE " + r.name + " SET timezone = 'Asia/Kolkata'")
	} else if r.server == onSQLite {
		keyType = k.sqlite
	}
	if k.composite {
		id = "n, k"
	}
	r.exec(fmt.Sprintf(`CREATE TABLE outbox_events (n INT NOT NULL, k %s NOT NULL, event_id VARCHAR(64), aggregate_type TEXT, aggregate_id VARCHAR(64),
		event_type TEXT, topic TEXT, payload TEXT, sent_at %s, PRIMARY KEY (%s))`, keyType, timeType, id))
	r.set("outbox.preset", "none")
	r.set("outbox.table", "outbox_events")
	r.set("outbox.order_by", "n")
	r.set("outbox.columns.id", id)
	for _, column := range []string{"event_id", "aggregate_type", "aggregate_id", "event_type", "topic", "payload", "sent_at"} {
		r.set("outbox.columns."+column, column)
	}
	return eventTable{rig: r, columns: ", n, k", values: func(n int) string { return fmt.Sprintf("%d, "+k.value, n, 2000+n) }}
}

// eachMappedKey runs f for each kind of key on the databases that have it. Mappings came with connect-config.
func eachMappedKey(t *testing.T, f func(t *testing.T, table eventTable)) {
	eachRelease(t, "connect-config", func(t *testing.T, rel *release) {
		for name, key := range mappedKeys {
			var servers []string
			for server, keyType := range map[string]string{onPostgres: key.postgres, onMySQL: key.mysql, onMariaDB: key.mysql, onSQLite: key.sqlite} {
				if keyType != "" {
					servers = append(servers, server)
				}
			}
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				rel.on(t, servers, key.always, func(t *testing.T, r *rig) { f(t, key.create(r)) })
			})
		}
	})
}

func TestUpgrade_ResumesCompanionTable(t *testing.T) {
	eachMappedKey(t, func(t *testing.T, table eventTable) {
		table.ok("schema", "apply")
		table.leaveFailures()
		table.upgrade("schema status")
		table.requireResumed()
	})
}

// logOnlyTables are the outboxes that log-only mode is upgraded on.
var logOnlyTables = map[string]struct {
	always string
	create func(r *rig) eventTable
}{
	"own": {onPostgres, func(r *rig) eventTable { r.ownTable(); return eventTable{rig: r} }},
	"partitioned": {"", func(r *rig) eventTable {
		r.ok("schema", "apply", "--partitioned")
		return eventTable{rig: r}
	}},
	"mapped": {"", mappedKeys["uuid"].create},
}

func (r *rig) useLogOnly() {
	r.set("relay.source", "tail")
	r.set("relay.after_send", "leave")
	r.set("relay.snapshot", "initial")
	r.dropSlotsAtEnd()
}

func TestUpgrade_ResumesLogPositionAndParkedEvents(t *testing.T) {
	eachRelease(t, "source show", func(t *testing.T, rel *release) {
		for name, c := range logOnlyTables {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				rel.on(t, everyServer, c.always, func(t *testing.T, r *rig) {
					table := c.create(r)
					table.repair = "outbox_events_parked"
					r.useLogOnly()
					r.drainLog()
					table.leaveFailures()
					r.exec("DELETE FROM outbox_events WHERE event_id = 'e6'") // only the log has it now
					r.upgrade("schema status", "source show", unsentEvents)
					table.requireResumed()
					if r.isPostgres() {
						const slots = "SELECT FROM pg_replication_slots WHERE database = current_database() AND NOT temporary"
						require.Zero(t, r.count("EXISTS ("+slots+" OFFSET 1)"), "a second slot would retain WAL for ever")
					}
				})
			})
		}
	})
}

func TestUpgrade_ResumesSnapshotOfKilledLogRelay(t *testing.T) {
	eachRelease(t, "source show", func(t *testing.T, rel *release) {
		rel.on(t, everyServer, "", func(t *testing.T, r *rig) {
			r.ownTable()
			r.useLogOnly()
			want := r.insert(3000, 7)
			old := r.start("run", "--set", "relay.batch=50")
			old.awaitMetric(`outbox_publish_success_total [1-9]\d*`)
			old.Kill()
			appendEvents(want, r.insert(100, 7))
			r.upgrade()
			r.drainLog()
			require.Equal(t, want, r.published())
		})
	})
}

func TestUpgrade_MaintainsPartitions(t *testing.T) {
	eachRelease(t, "partitions list", func(t *testing.T, rel *release) {
		rel.on(t, everyServer, onMariaDB, func(t *testing.T, r *rig) {
			r.set("retention.sent", "7d")
			r.set("retention.mode", "partition")
			r.expiredPartition()
			want := r.insert(4, 2)
			r.upgrade("schema status", "partitions list")
			r.ok("partitions", "drop", "--yes")
			require.Equal(t, 4, r.count("TRUE"))
			r.ok("partitions", "create", "--rotate")
			appendEvents(want, r.insert(4, 2))
			r.drainLog()
			require.Equal(t, want, r.published())
		})
	})
}

func TestUpgrade_RestoresArchives(t *testing.T) {
	eachRelease(t, "archive restore", func(t *testing.T, rel *release) {
		rel.on(t, everyDatabase, onSQLite, func(t *testing.T, r *rig) {
			r.ownTable()
			r.archivable(20)
			update := "UPDATE outbox_events SET payload = ?, headers = '{ \"a\":  1.0}' WHERE event_id = 'e1'"
			if r.isPostgres() {
				update = strings.Replace(update, "?", "$1", 1)
			}
			r.exec(update, []byte("\x00\xff\\x41 '订单'\r\n"))
			want := r.allValues()
			require.Equal(t, 20, r.pruned("--yes"))
			r.upgrade("archive restore archive --dry-run")
			r.ok("archive", "restore", "archive")
			require.Equal(t, want, r.allValues())
		})
	})
}

func TestUpgrade_ReadsKeyFilesAndEncryptedFields(t *testing.T) {
	eachRelease(t, "keys list", func(t *testing.T, rel *release) {
		rel.on(t, []string{onSQLite}, onSQLite, func(t *testing.T, r *rig) {
			r.ownTable()
			r.fieldRules()
			r.insertPaid("e1", "k", sensitivePayload)
			r.drainLog()
			r.rotateKey()
			r.upgrade("keys list keys.json", "keys list hash.json")
			r.rotateKey()
			r.insertPaid("e2", "k", sensitivePayload)
			r.drainLog()
			r.requireProtected(2, r.records())
			r.ok("verify") // the hashes are the same too
		})
	})
}

func TestUpgrade_ReplaysRelayDeadLetters(t *testing.T) {
	eachRelease(t, "deadletters list", func(t *testing.T, rel *release) {
		rel.on(t, []string{onSQLite}, "", func(t *testing.T, r *rig) {
			dead := r.name + ".dead"
			r.createTopic(dead, 1, nil)
			r.set("relay.retry.dead_letter_topic", dead)
			r.set("relay.retry.on_dead", "skip")
			r.ownTable()
			r.limitRecords("20000")
			want := r.insertOversized("k")
			r.insertOversized("k")
			old := r.start("run")
			r.awaitCount("status = 'DEAD'", 2)
			require.Zero(t, old.stop())
			r.ok("deadletters", "discard", "e2", "--topic", dead, "--yes")
			r.upgrade("deadletters list --all --topic "+dead, "deadletters show e1 --payload --topic "+dead)
			r.limitRecords("1000000")
			r.ok("deadletters", "replay", "--all", "--to-origin", "--topic", dead, "--yes")
			require.EqualValues(t, want, r.published())
		})
	})
}

// unsentEvents leaves out the sent events, which 66410a9 did not list in log-only mode.
const unsentEvents = "events list --status NEW,SENDING,FAILED,DEAD,DISCARDED"
