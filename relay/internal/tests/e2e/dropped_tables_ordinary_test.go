package e2e

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func TestDropGuard_AllowsDroppingATableThatNeverHeldRows(t *testing.T) {
	eachDropRig(t, "parked companion", "parked_postgres companion_sqlite", func(t *testing.T, d dropRig) {
		d.write(1, d.name)
		d.drainLog()
		d.drop()
		d.write(2, d.name)
		d.drainLog()
		d.requirePublished("e1", "e2")
	})
}

func TestDropGuard_AllowsAnEmptiedTableToBeRebuiltAndReloaded(t *testing.T) {
	eachDropRig(t, "parked companion", "parked_postgres companion_mysql", func(t *testing.T, d dropRig) {
		d.hold()
		d.empty()
		for _, table := range append(d.tables, "box") {
			switch d.server {
			case onPostgres:
				d.exec("VACUUM FULL " + table)
			case onSQLite:
				d.exec("VACUUM")
			default:
				d.exec("OPTIMIZE TABLE " + table + "; ALTER TABLE " + table + " FORCE")
			}
		}
		d.drainLog()
		restore := d.dump()
		d.drop()
		restore()
		d.write(3, d.name)
		d.drainLog()
		d.requirePublished("e1", "e2", "e3")
	})
}

func TestDropGuard_AllowsARecreatedTestDatabase(t *testing.T) {
	eachDropRig(t, "parked companion", "parked_mysql companion_sqlite", func(t *testing.T, d dropRig) {
		d.hold()
		const now = "SELECT CURRENT_TIMESTAMP"
		began := d.column(now)[0]
		d.await("a later creation time", func() bool { return d.column(now)[0] != began })
		d.drop()
		d.exec("DROP TABLE box")
		d.createOutbox()
		d.write(1, d.name)
		if d.logOnly && d.isPostgres() { // The publication has lost its table, which has a remedy of its own.
			require.NotContains(t, d.refusedStart(), droppedReason)
			return
		}
		d.drainLog()
		d.requirePublished("e1")
	})
}

func TestDropGuard_AllowsARenamedOutbox(t *testing.T) {
	eachDropRig(t, "parked companion", "", func(t *testing.T, d dropRig) {
		d.hold()
		d.exec("ALTER TABLE box RENAME TO renamed")
		d.set("outbox.table", "renamed")
		require.NotContains(t, d.refusedStart(), droppedReason)
		d.ok("lanes", "reset", "--yes")
		d.drop()
		d.drainAfterMove()
		require.Equal(t, []string{"e1"}, d.listedIDs("DEAD"))
	})
}

func TestDropGuard_AllowsDroppingTheTablesOfAFormerMode(t *testing.T) {
	eachDropRig(t, "parked", "", func(t *testing.T, d dropRig) {
		d.hold()
		for range 2 {
			d.set("relay.after_send", "mark")
			d.ok("mode", "apply", "--yes")
			d.drop()
			d.drainLog()
			d.set("relay.after_send", "leave")
			d.ok("mode", "apply", "--yes")
			d.exec("DROP TABLE box_postrider")
			d.drainLog()
		}
		d.empty()
	})
}

func TestDropGuard_AllowsAMappingThatNoLongerNeedsACompanion(t *testing.T) {
	eachDropRig(t, "companion", "companion_sqlite", func(t *testing.T, d dropRig) {
		d.hold()
		for column, definition := range map[string]string{"status": "VARCHAR(9) DEFAULT 'NEW'", "retry_count": "INTEGER DEFAULT 0", "next_retry_at": "TIMESTAMP NULL"} {
			d.exec("ALTER TABLE box ADD COLUMN " + column + " " + definition)
			d.set("outbox.columns."+column, column)
		}
		for key, value := range map[string]string{"new": "NEW", "sent": "SENT", "failed": "FAILED", "dead": "DEAD"} {
			d.set("outbox.states."+key, value)
		}
		d.exec("CREATE INDEX box_status ON box (status, id)")
		d.env = slices.DeleteFunc(d.env, func(v string) bool { return strings.HasPrefix(v, "POSTRIDER_OUTBOX_ORDER_BY=") })
		d.drop()
		d.drainLog()
		d.requirePublished("e1", "e2")
	})
}

func TestDropGuard_MarkerIsNoEventWhateverTheTypeOfTheID(t *testing.T) {
	for idType, id := range map[string]string{"NUMERIC(9)": "0", "DATE": "2020-01-01", "TIMESTAMP": "2020-01-01 10:00:00", "VARCHAR(20)": "marker,,,,,,,,"} {
		t.Run(idType, func(t *testing.T) {
			eachDropRig(t, "companion", "", func(t *testing.T, d dropRig) {
				idType := idType
				if idType == "TIMESTAMP" && d.isPostgres() {
					idType += "TZ"
				}
				d.exec("DROP TABLE box; CREATE TABLE box (id " + idType + " PRIMARY KEY, event_id TEXT, k TEXT, topic TEXT, payload TEXT, created_at TIMESTAMP NULL, sent_at TIMESTAMP NULL)")
				d.exec("INSERT INTO box VALUES ('" + id + "', 'e1', 'k', 'not a topic', '{}', CURRENT_TIMESTAMP, NULL)")
				d.drainLog()
				d.ok("status")
				require.Empty(t, d.listedIDs("FAILED"))
				require.Equal(t, []string{"e1"}, d.listedIDs("DEAD"))
			})
		})
	}
}

func TestDropGuard_OnlyWarnsWithoutTheControlTopicsACLs(t *testing.T) {
	t.Parallel()
	d := newDropRig(newRig(t, onSQLite), false)
	cluster, err := kfake.NewCluster(kfake.SeedTopics(1, d.name), kfake.EnableSASL(), kfake.EnableACLs(),
		kfake.Superuser("PLAIN", "admin", "admin"), kfake.User("PLAIN", "app", "app"))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	d.brokers = cluster.ListenAddrs()[0]
	admin := kadm.NewClient(d.kafkaClient(kgo.SASL(plain.Auth{User: "admin", Pass: "admin"}.AsMechanism())))
	defer admin.Close()
	_, err = admin.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:app").AllowHosts("*").
		ResourcePatternType(kadm.ACLPatternLiteral).Topics(d.name).Operations(kadm.OpWrite, kadm.OpDescribe))
	require.NoError(t, err)
	d.set("kafka.bootstrap.servers", d.brokers)
	d.set("kafka.security.protocol", "SASL_PLAINTEXT")
	d.set("kafka.sasl.mechanism", "PLAIN")
	d.set("kafka.sasl.jaas.config", `org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="app";`)
	d.set("relay.claim", "single")
	d.hold()
	d.ok("events", "retry", "e1")
	require.Contains(t, d.drainLog(), "a dropped companion table will not be noticed")
	require.Zero(t, d.count("sent_at IS NULL"))
}
