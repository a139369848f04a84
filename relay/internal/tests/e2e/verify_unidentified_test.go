package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops/verify"
)

// lossBetweenRecords publishes e1 and e3, and loses e2. All have the same payload, and e2 has no receipt.
// It returns times just before and just after e2 was created, as flags take them.
func (r *rig) lossBetweenRecords(kind string) (before, after string) {
	write := func(id string, at time.Time) {
		r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, created_at)
			VALUES ('%s', 'Order', 'k%[1]s', 'Created', '{}', '%s')`, id, at.Format(time.DateTime)))
	}
	if kind == "mapped" {
		r.createMapped("sent_at timestamp NULL")
	} else {
		r.createMisrouted(kind)
	}
	write("e1", time.Now().UTC().Add(-time.Hour))
	r.ok("run", "--until-drained")
	created := time.Now().UTC().Truncate(time.Second).Add(time.Second) // A column without a fraction must not date it before that record.
	write("e2", created)
	elsewhere := r.name + "-elsewhere"
	r.createTopic(elsewhere, 1, nil)
	r.ok("run", "--until-drained", "--set=topic="+elsewhere)
	if kind == "own table" {
		r.exec("UPDATE outbox_events SET kafka_topic = NULL, kafka_partition = NULL, kafka_offset = NULL")
	}
	if kind != "log-only" { // On a slow machine, its mark would count as a publication after that second.
		r.exec("UPDATE outbox_events SET sent_at = created_at WHERE event_id = 'e2'")
	}
	write("e3", created.Add(time.Second))
	r.ok("run", "--until-drained")
	return created.Format(time.RFC3339), created.Add(time.Second).Format(time.RFC3339)
}

func eachTableWithoutReceipts(t *testing.T, f func(t *testing.T, r *rig, kind string)) {
	t.Parallel()
	for kind, always := range map[string]string{"own table": onMySQL, "mapped": onSQLite, "log-only": onPostgres} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			eachDatabase(t, []string{always}, func(t *testing.T, r *rig) { f(t, r, kind) })
		})
	}
}

func TestVerify_ATestMessageDoesNotHideALoss(t *testing.T) {
	eachTableWithoutReceipts(t, func(t *testing.T, r *rig, kind string) {
		before, after := r.lossBetweenRecords(kind)
		(&adopted{rig: r}).send(&kgo.Record{Topic: r.name, Key: []byte("test"), Value: []byte("hello"), Timestamp: time.Now().Add(time.Second)})
		for _, flags := range [][]string{nil, {"--since", before}, {"--until", after}, {"--since", before, "--until", after}, {"--repair", "--yes"}} {
			report := r.verifyReport(3, flags...)
			require.Zero(t, report.Totals, flags)
			require.Len(t, report.UnidentifiedEvents, 1, flags)
			require.Equal(t, "e2", report.UnidentifiedEvents[0].EventID, flags)
		}
		require.Regexp(t, `(?s)unidentified +e2 .*cutover as --since`, r.refusal(3, "verify", "--all-outboxes"))
		r.verifyReport(0, "--since", after)
		r.verifyReport(0, "--until", before)
		r.ok("run", "--until-drained")
		require.Len(t, r.records(), 3, "the repair leaves the row")
	})
}

func TestVerify_AnotherRowsRecordIsNoLookalike(t *testing.T) {
	eachTableWithoutReceipts(t, func(t *testing.T, r *rig, kind string) {
		r.set("record.profile", "debezium")
		_, after := r.lossBetweenRecords(kind)
		require.Equal(t, verify.Totals{Missing: 1}, r.verifyReport(3, "--until", after).Totals)
		require.Equal(t, "missing", r.traceOf("e2").Record.State)
	})
}

func TestVerify_AnotherRowsRecordIsNoLookalikeWithoutTransactions(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.set("record.profile", "debezium")
		r.set("relay.delivery", "at-least-once")
		_, after := r.lossBetweenRecords("mapped")
		require.Equal(t, verify.Totals{Missing: 1}, r.verifyReport(3, "--until", after).Totals)
	})
}

func TestRepair_AllowsAMinuteBetweenTheClocksForARecordOfTheRowsKey(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		a := newAdopted(r)
		record := a.write("1", time.Hour, true)
		record.Key, record.Value, record.Timestamp = []byte("k1"), []byte("wrapped"), record.Timestamp.Add(-4*time.Second)
		a.send(record)
		a.insert(1, 2)
		a.ok("run", "--until-drained")
		require.EqualValues(t, 1, a.verifyReport(3, "--repair", "--yes").Unidentified)
		require.Equal(t, "unknown", a.traceOf("1").Record.State)
		require.Zero(t, a.count("sent_at IS NULL"))
	})
}

func TestVerify_NeedsTheLastCutoverAfterGoingBack(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		a := newAdopted(r)
		relayed := func(id string, age time.Duration) {
			record := a.write(id, age, true)
			record.Key, record.Headers = []byte("k"+id), []kgo.RecordHeader{{Key: "id", Value: []byte(id)}}
			a.send(record)
		}
		a.set("record.profile", "debezium")
		a.send(a.write("1", 5*time.Hour, true))
		relayed("2", 4*time.Hour)
		require.EqualValues(t, 1, a.verifyReport(3).Unidentified)
		a.send(a.write("3", 3*time.Hour, true))
		relayed("4", time.Hour)
		require.Contains(t, a.refusal(3, "verify"), "cutover as --since")
		a.verifyReport(0, "--since=2h")
		a.verifyReport(0, "--since=270m", "--until=210m")
	})
}
