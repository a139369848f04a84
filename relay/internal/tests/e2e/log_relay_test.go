package e2e

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const readingLog = "relaying from the log"

// eachLogRelay is eachDatabase with after_send: leave.
func eachLogRelay(t *testing.T, always []string, f func(t *testing.T, r *rig)) {
	t.Parallel()
	eachDatabase(t, always, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("SQLite has no change log")
		}
		r.set("relay.source", "tail")
		r.set("relay.after_send", "leave")
		r.dropSlotsAtEnd()
		f(t, r)
	})
}

func (r *rig) dropSlotsAtEnd() {
	if r.isPostgres() {
		r.t.Cleanup(func() { // an active slot would keep the database from being dropped
			r.await("the slot to be dropped", func() bool {
				_, err := r.db.Exec("SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE database = current_database()")
				return err == nil
			})
		})
	}
}

// idHistory holds the expected event ids by key.
type idHistory map[string][]string

func (h idHistory) add(more map[string][]string) {
	for key, ids := range more {
		h[key] = append(h[key], ids...)
	}
}

// insertOversized writes an event that the topic rejects after limitRecords("20000").
func (r *rig) insertOversized(key string) idHistory {
	r.written++
	id := fmt.Sprint("e", r.written)
	r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
		VALUES ('%s', 'Order', '%s', 'OrderCreated', '"%x"')`, id, key, incompressible(60_000)))
	return idHistory{key: {id}}
}

func (r *rig) limitRecords(bytes string) {
	altered, err := r.admin.AlterTopicConfigs(r.t.Context(), []kadm.AlterConfig{{Name: "max.message.bytes", Value: &bytes}}, r.name)
	require.NoError(r.t, err)
	require.NoError(r.t, altered[0].Err)
	r.await("the broker to apply the limit", func() bool {
		described, err := r.admin.DescribeTopicConfigs(r.t.Context(), r.name)
		return err == nil && slices.ContainsFunc(described[0].Configs, func(c kadm.Config) bool {
			return c.Key == "max.message.bytes" && c.MaybeValue() == bytes
		})
	})
}

func TestLogRelay_SnapshotThenLogWithoutWritingToTheOutbox(t *testing.T) {
	eachLogRelay(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		const restored = `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status)
			VALUES ('%s', 'Order', 'k0', 'OrderCreated', '{}', 'SENT')`
		want := idHistory(r.insert(50, 5))
		_, stderr, code := r.run("run", "--until-drained")
		require.Equal(t, 2, code, stderr)
		require.Contains(t, stderr, "relay.snapshot: initial")

		r.exec(fmt.Sprintf(restored, "in the snapshot"))
		r.set("relay.snapshot", "initial")
		p := r.start("run")
		p.awaitLog(readingLog)
		want.add(r.insert(50, 5))
		p.awaitMetric(`outbox_publish_success_total 100`)
		p.awaitMetric(`outbox_retained_log_bytes .+`)
		p.awaitMetric(`outbox_source_state\{state="tailing"\} 1`)
		status, body := p.get("/readyz")
		require.Equal(t, http.StatusOK, status, body)
		require.Zero(t, p.stop())

		_, err := r.admin.DeleteGroup(t.Context(), r.name+".postrider") // as when its offsets expire
		require.NoError(t, err)
		r.exec(fmt.Sprintf(restored, "in the log"))
		want.add(r.insert(2000, 5))
		r.ok("run", "--until-drained")
		require.EqualValues(t, want, r.published())
		require.Equal(t, r.written, r.count("status = 'NEW'"))
	})
}

func TestLogRelay_RejectedEventBlocksOnlyItsKey(t *testing.T) {
	eachLogRelay(t, []string{onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.limitRecords("20000")
		r.set("kafka.compression.type", "gzip") // leaves the size check to the broker
		r.ok("run", "--until-drained")
		want := idHistory(r.insert(6, 2))
		want.add(r.insertOversized("k0"))
		want.add(r.insert(6, 2))
		r.ok("run", "--until-drained")
		want.add(r.insert(6, 2))
		r.ok("run", "--until-drained")
		require.EqualValues(t, idHistory{"k0": want["k0"][:3], "k1": want["k1"]}, r.published())

		r.limitRecords("1000000")
		r.ok("events", "retry", "--status", "DEAD", "--yes")
		want.add(r.insert(6, 2))
		r.ok("run", "--until-drained")
		require.EqualValues(t, want, r.published())
	})
}

func TestLogRelay_DebeziumTableWithRowsDeletedAtOnce(t *testing.T) {
	eachLogRelay(t, []string{onMySQL}, func(t *testing.T, r *rig) {
		id, payload := "CHAR(36)", "JSON"
		if r.isPostgres() {
			id, payload = "uuid", "jsonb"
		}
		r.exec("CREATE TABLE outboxevent (id " + id + " PRIMARY KEY, aggregatetype varchar(255) NOT NULL, " +
			"aggregateid varchar(255) NOT NULL, type varchar(255) NOT NULL, payload " + payload + ")")
		r.set("outbox.preset", "debezium")
		r.set("outbox.table", "outboxevent")
		r.ok("run", "--until-drained")
		var want, got []string
		for _, n := range []int{9, 3, 3, 7} { // neither ordered nor unique
			id := fmt.Sprintf("00000000-0000-4000-8000-%012d", n)
			want = append(want, id)
			r.exec("BEGIN; INSERT INTO outboxevent VALUES ('" + id + "', 'Order', 'k', 'Created', '{}'); DELETE FROM outboxevent; COMMIT")
		}
		r.ok("run", "--until-drained")
		for _, record := range r.records() {
			got = append(got, header(record, "id"))
		}
		require.Equal(t, want, got)
	})
}

func TestLogRelay_DeletedControlTopicStopsTheRelay(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		r.set("relay.snapshot", "initial")
		want := r.insert(10, 2)
		r.ok("run", "--until-drained")
		p := r.start("run")
		p.awaitLog(readingLog)
		_, err := r.admin.DeleteTopic(t.Context(), r.name+".postrider")
		require.NoError(t, err)
		require.Equal(t, 5, p.wait())
		require.Contains(t, p.stderr.String(), "postrider source reset")
		require.Equal(t, want, r.published())
	})
}

func TestLogRelay_SlotAdvancesWhileTheOutboxIsIdle(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		if !r.isPostgres() {
			t.Skip("only PostgreSQL has slots")
		}
		r.ownTable()
		r.start("run").awaitLog(readingLog)
		r.exec("CREATE TABLE other AS SELECT generate_series(1, 1000)")
		var end string
		require.NoError(t, r.db.QueryRow("SELECT pg_current_wal_lsn()::text").Scan(&end))
		r.await("the slot to advance", func() (passed bool) {
			require.NoError(t, r.db.QueryRow("SELECT confirmed_flush_lsn >= $1::pg_lsn FROM pg_replication_slots WHERE database = current_database()", end).Scan(&passed))
			return passed
		})
	})
}

func TestLogRelay_ParksForAForbiddenOrMissingTopicButNotForAnOutage(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		cluster, err := kfake.NewCluster(kfake.SeedTopics(6, r.name, "forbidden"))
		require.NoError(t, err)
		t.Cleanup(cluster.Close)
		r.set("kafka.bootstrap.servers", cluster.ListenAddrs()[0])
		fake := *r
		fake.brokers, fake.table = cluster.ListenAddrs()[0], "outbox_events_parked"
		fake.admin = kadm.NewClient(fake.kafkaClient())
		defer fake.admin.Close()
		r.ownTable()
		p := r.start("run")
		p.awaitLog(readingLog)

		outage := cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: kerr.NotEnoughReplicas, Count: -1})
		want := idHistory(r.insert(100, 10))
		p.awaitLog("cannot relay from the log")
		status, body := p.get("/readyz")
		require.Equal(t, http.StatusOK, status, body)
		outage.Remove()
		p.awaitMetric("outbox_publish_success_total 100")
		require.Zero(t, fake.count("TRUE"))

		cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: "forbidden", Err: kerr.TopicAuthorizationFailed, Count: -1})
		r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, topic)
			VALUES ('a', 'Order', 'a', 'Created', '{}', 'forbidden'), ('b', 'Order', 'b', 'Created', '{}', 'missing')`)
		want.add(r.insert(100, 10))
		p.awaitMetric("outbox_publish_success_total 200")
		fake.awaitCount("TRUE", 2)
		require.Zero(t, p.stop())
		require.EqualValues(t, want, fake.published())
	})
}

func TestLogRelay_DrainsUnderAQuota(t *testing.T) {
	eachLogRelay(t, nil, func(t *testing.T, r *rig) {
		r.limitClient("producer_byte_rate", 30_000)
		r.ownTable()
		r.ok("run", "--until-drained")
		want := r.insert(4000, 50)
		_, stderr, code := r.run("run", "--until-drained")
		require.Zero(t, code, stderr)
		require.Contains(t, stderr, "throttled by a Kafka quota")
		require.Equal(t, want, r.published())
	})
}

func TestLogRelay_RefusesAtLeastOnce(t *testing.T) {
	eachLogRelay(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.set("relay.delivery", "at-least-once")
		_, stderr, code := r.run("run")
		require.Equal(t, 2, code)
		require.Contains(t, stderr, "relay.delivery: exactly-once")
	})
}
