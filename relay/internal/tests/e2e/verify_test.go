package e2e

import (
	"context"
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/relay/internal/ops/verify"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func (r *rig) verifyReport(wantCode int, args ...string) (report verify.Report) {
	r.t.Helper()
	stdout, stderr, code := r.run(append([]string{"verify", "-o", "json"}, args...)...)
	require.Equal(r.t, wantCode, code, stdout+stderr)
	require.NotContains(r.t, stdout+stderr, "secret")
	require.NoError(r.t, json.Unmarshal([]byte(stdout), &report))
	return report
}

func (r *rig) traceOf(args ...string) (trace verify.Trace) {
	r.t.Helper()
	stdout := r.ok(append([]string{"trace", "-o", "json"}, args...)...)
	require.NotContains(r.t, stdout, "secret")
	require.NoError(r.t, json.Unmarshal([]byte(stdout), &trace))
	return trace
}

func TestVerifyFindsAndRepairsFaults(t *testing.T) {
	tier.Full(t)
	for _, layout := range []string{"own", "article", "debezium"} {
		t.Run(layout, func(t *testing.T) {
			eachDatabase(t, nil, func(t *testing.T, r *rig) {
				if layout == "own" {
					r.ownTable()
				} else {
					r.articleTable()
				}
				if layout == "debezium" {
					r.set("record.profile", "debezium")
				} else {
					r.set("record.envelope", "json")
				}
				r.insert(12, 3)
				r.ok("run", "--until-drained")
				require.EqualValues(t, 12, r.verifyReport(0, "--since", "1h").Checked)
				require.Zero(t, r.verifyReport(0, "--since", "2001-01-01", "--until", "1h", "--set", "outbox.time_zone=UTC").Checked)
				require.Equal(t, "identical", r.traceOf("e5").Record.State)

				records := r.records()
				again := func(i int) *kgo.Record {
					return &kgo.Record{Topic: r.name, Key: records[i].Key, Value: records[i].Value, Headers: records[i].Headers}
				}
				aborting := r.kafkaClient(kgo.TransactionalID(r.name + "-abort"))
				defer aborting.Close()
				require.NoError(t, aborting.BeginTransaction())
				require.NoError(t, aborting.ProduceSync(t.Context(), again(1)).FirstErr())
				require.NoError(t, aborting.EndTransaction(t.Context(), kgo.TryAbort))
				producer := r.kafkaClient()
				defer producer.Close()
				require.NoError(t, producer.ProduceSync(t.Context(), again(0)).FirstErr())
				var sent string
				require.NoError(t, r.db.QueryRow("SELECT status FROM "+r.table+" LIMIT 1").Scan(&sent))
				r.insert(1, 3)
				r.exec("UPDATE " + r.table + " SET status = '" + sent + "' WHERE event_id = 'e13'")
				r.exec("UPDATE " + r.table + ` SET payload = '{"secret": 1}' WHERE event_id = 'e5'`)
				r.exec("DELETE FROM " + r.table + " WHERE event_id = 'e7'")

				report := r.verifyReport(3, "--repair", "--dry-run")
				require.Equal(t, verify.Totals{Missing: 1, Doubled: 1, Altered: 1}, report.Totals)
				require.Equal(t, "e13", report.Missing[0].EventID)
				require.Equal(t, []string{"value"}, r.traceOf("e5").Record.Differences)
				require.Equal(t, "missing", r.traceOf("e13").Record.State)
				require.Equal(t, "found", r.traceOf("e7", "--topic", r.name).Record.State)
				r.verifyReport(2, "--repair")
				require.Zero(t, r.count("status <> '"+sent+"'"), "nothing changes without confirmation")
				r.verifyReport(3, "--repair", "--yes")
				r.ok("run", "--until-drained")
				report = r.verifyReport(3)
				require.Equal(t, verify.Totals{Doubled: 1, Altered: 1}, report.Totals)
				require.EqualValues(t, 12, report.Checked)

				ends, err := r.admin.ListEndOffsets(t.Context(), r.name)
				require.NoError(t, err)
				_, err = r.admin.DeleteRecords(t.Context(), ends.Offsets())
				require.NoError(t, err)
				require.EqualValues(t, 12, r.verifyReport(0).Expired)
				require.Equal(t, "expired", r.traceOf("e1").Record.State)
			})
		})
	}
}

func TestTraceFollowsAnEventToItsConsumers(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(4, 1)
		r.exec("UPDATE outbox_events SET topic = 'not a topic' WHERE event_id = 'e3'")
		relay := r.start("run")
		r.awaitCount("status IN ('SENT', 'DEAD')", 3)
		relay.stop()
		require.Contains(t, r.traceOf("e4").Waiting.String(), "older event e3")
		require.EqualValues(t, 2, r.verifyReport(0).Checked)

		group, first := r.name+"-reader", r.records()[0]
		t.Cleanup(func() { _, _ = r.admin.DeleteGroup(context.Background(), group) })
		require.NoError(t, r.admin.CommitAllOffsets(t.Context(), group, kadm.OffsetsFromRecords(*first)))
		r.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('" + group + "', 'e1')")
		r.createTopic(group+".dead", 1, nil)
		producer := r.kafkaClient()
		defer producer.Close()
		require.NoError(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: group + ".dead", Value: []byte("secret"),
			Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte("e2")}, {Key: consumer.HeaderClass, Value: []byte("permanent")}}}).FirstErr())

		require.Equal(t, group, r.traceOf("e1").Groups[0].Group)
		require.Regexp(t, `(?s)identical.*  passed [^\n]*dead letter: none; inbox: processed.*not passed [^\n]*dead letter: open; inbox: absent.*DEAD.*blocked`,
			r.ok("trace", "--key", "k0", "--inbox", group+"="+r.url))
		_, _, code := r.run("trace", "unknown")
		require.Equal(t, 4, code)

		r.set("relay.after_send", "delete")
		_, stderr, code := r.run("verify")
		require.Equal(t, 2, code)
		require.Contains(t, stderr, "needs rows that are kept after sending")
	})
}

func TestVerify_FindsALostEventThatHasNoID(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.createMapped("sent_at timestamp NULL")
		r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload)
			VALUES (NULL, 'Order', 'published', 'Created', '{}'), ('e1', 'Order', 'k', 'Created', '{}')`)
		require.Contains(t, r.drainLog(), "event has no id")
		require.Contains(t, r.refusal(3, "verify"), "0 missing, 0 duplicated, 0 altered, 0 out of order, 1 unidentified")

		r.exec(`INSERT INTO outbox_events (aggregate_type, aggregate_id, event_type, payload, sent_at)
			VALUES ('Order', 'lost', 'Created', '{}', CURRENT_TIMESTAMP)`)
		require.Contains(t, r.refusal(3, "verify", "--repair", "--yes"), "1 missing")
		require.Zero(t, r.count("sent_at IS NULL"), "only an event with an id can be selected for a repair")
	})
}
