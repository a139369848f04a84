package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

// keepOldRecords stops the broker from deleting records whose timestamps come from a column. It also limits them to an
// hour ahead, which is the default only from Kafka 4 on.
func (r *rig) keepOldRecords() {
	settings := []kadm.AlterConfig{{Name: "retention.ms", Value: new("-1")}, {Name: "message.timestamp.after.max.ms", Value: new("3600000")}}
	_, err := r.admin.AlterTopicConfigs(r.t.Context(), settings, r.name)
	require.NoError(r.t, err)
}

// placeColumns adds columns to the rig's own table, and puts them into its records.
func (r *rig) placeColumns() {
	r.keepOldRecords()
	r.ownTable()
	for _, column := range []string{"tenant varchar(9)", "shard int", "happened " + r.forServer("timestamp|datetime(3)", "")} {
		r.exec("ALTER TABLE outbox_events ADD " + column)
	}
	r.set("record.headers.add", `[{name: tenant, column: tenant}, {name: gone, column: "absent?"}]`)
	r.set("record.key.format", "json")
	r.set("record.partition", "shard")
	r.set("record.timestamp", "happened")
	r.set("topic", "${aggregate_type}")
	r.set("record.rename_topics", `[{match: "(.*)Event", to: "${1}"}]`)
}

func (r *rig) insertPlaced(id, topic, tenant, happened string) {
	r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, topic, payload, tenant, shard, happened)
		VALUES ('%s', '%sEvent', '%[1]s', 'Paid', %[3]s, '{}', %s, 1, '%s')`, id, r.name, topic, tenant, happened))
}

func (r *rig) requirePlaced(want map[string][]byte) {
	got := map[string][]byte{}
	for _, record := range r.records() {
		id := header(record, "event_id")
		require.Equal(r.t, `"`+id+`"`, string(record.Key))
		require.EqualValues(r.t, 1, record.Partition)
		require.Equal(r.t, time.Date(2024, 1, 2, 3, 4, 5, 678e6, time.UTC), record.Timestamp.UTC())
		require.Len(r.t, record.Headers, 6)
		require.Equal(r.t, kgo.RecordHeader{Key: "tenant", Value: want[id]}, record.Headers[5])
		got[id] = record.Headers[5].Value
	}
	require.Equal(r.t, want, got)
}

func TestColumnsArePlacedInRecords(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onSQLite}, func(t *testing.T, r *rig) {
		r.placeColumns()
		r.insertPlaced("a", "NULL", "'eu'", "2024-01-02 03:04:05.678")
		r.insertPlaced("b", "NULL", "NULL", "2024-01-02 03:04:05.678")
		r.insertPlaced("c", "NULL", "'eu'", "2200-01-01 00:00:00")
		require.Contains(t, r.ok("run", "--dry-run"), r.name)
		r.run("run", "--until-drained")
		require.Equal(t, 1, r.count("status = 'DEAD' AND event_id = 'c' AND last_error LIKE '%INVALID_TIMESTAMP%'"))
		r.requirePlaced(map[string][]byte{"a": []byte("eu"), "b": nil})
		require.Contains(t, r.ok("verify"), "2 checked, 0 missing, 0 duplicated, 0 altered")
		require.Contains(t, r.ok("compare"), "2 identical, 0 different, 1 not found")
	})
}

func TestParkedEventsKeepTheirColumns(t *testing.T) {
	eachLogRelay(t, []string{onPostgres}, func(_ *testing.T, r *rig) {
		r.placeColumns()
		r.set("relay.snapshot", "initial")
		r.insertPlaced("snapshot", "NULL", "''", "2024-01-02 03:04:05.678")
		r.ok("run", "--until-drained")
		r.insertPlaced("null", "'no topic'", "NULL", "2024-01-02 03:04:05.678")
		r.insertPlaced("text", "'no topic'", r.forServer(`'\N'|'\\N'`, ""), "2024-01-02 03:04:05.678")
		r.exec("DELETE FROM outbox_events")
		r.run("run", "--until-drained")
		r.ok("events", "retry", "--status", "DEAD", "--to-topic", r.name, "--yes")
		r.ok("run", "--until-drained")
		r.requirePlaced(map[string][]byte{"snapshot": {}, "null": nil, "text": []byte(`\N`)})
	})
}
