package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops/preview"
)

// selectOnlyFlag creates a user who can only read the outbox table, and returns the flag that connects as that user.
func (r *rig) selectOnlyFlag() string {
	if r.server == onSQLite {
		return "--database-url=" + r.url
	}
	create, drop := "CREATE USER %[1]s IDENTIFIED BY 'test'", "DROP USER %[1]s"
	if r.isPostgres() {
		create, drop = "CREATE USER %[1]s PASSWORD 'test'", "DROP OWNED BY %[1]s; DROP USER %[1]s"
	}
	r.exec(fmt.Sprintf(create+"; GRANT SELECT ON %[2]s TO %[1]s", r.name, r.table))
	r.t.Cleanup(func() { r.exec(fmt.Sprintf(drop, r.name)) })
	u, err := url.Parse(r.url)
	require.NoError(r.t, err)
	u.User = url.UserPassword(r.name, "test")
	return "--database-url=" + u.String()
}

func (r *rig) dryRun(wantCode int, args ...string) (report preview.Report) {
	r.t.Helper()
	stdout, stderr, code := r.run(append([]string{"run", "--dry-run", "-o", "json"}, args...)...)
	require.Equal(r.t, wantCode, code, stdout+stderr)
	require.NoError(r.t, json.Unmarshal([]byte(stdout), &report))
	return report
}

// requireRunMatches drains the outbox and compares each key's records with the preview.
func (r *rig) requireRunMatches(report preview.Report) {
	r.t.Helper()
	r.ok("run", "--until-drained")
	want, got := map[string][][]any{}, map[string][][]any{}
	for _, e := range report.Events {
		if e.Outcome == preview.Send {
			want[*e.Key] = append(want[*e.Key], []any{e.EventID, e.Topic, e.Headers, *e.ValueBytes})
		}
	}
	for _, record := range r.records() {
		var names []string
		for _, h := range record.Headers {
			names = append(names, h.Key)
		}
		key := string(record.Key)
		got[key] = append(got[key], []any{header(record, "event_id"), record.Topic, names, len(record.Value)})
	}
	require.Equal(r.t, want, got)
}

// previewBacklog leaves e1 sent, e4 invalid with e6 behind it, and three events to send.
func (r *rig) previewBacklog() preview.Totals {
	r.insert(6, 2)
	r.exec("UPDATE " + r.table + " SET status = 'SENT' WHERE event_id = 'e1'")
	r.exec("UPDATE " + r.table + " SET topic = 'not a topic' WHERE event_id = 'e4'")
	r.set("record.envelope", "json")
	r.set("outbox.event_id_prefix", "shop-")
	return preview.Totals{Pending: 5, Send: 3, Reject: 1, Hold: 1}
}

func TestDryRunMatchesTheRun(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onMySQL}, func(t *testing.T, r *rig) {
		r.ownTable()
		want, reader := r.previewBacklog(), r.selectOnlyFlag()
		report := r.dryRun(3, reader)
		require.Equal(t, want, report.Totals)
		r.requireRunMatches(report)
		require.Equal(t, preview.Totals{Pending: 1, Hold: 1}, r.dryRun(0, reader).Totals)
	})
}

func TestDryRunShowsTheSnapshotAndThenParkedEvents(t *testing.T) {
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		r.ok("schema", "apply", "--set=relay.after_send=mark") // without the companion tables
		want, reader := r.previewBacklog(), r.selectOnlyFlag()
		require.Contains(t, fmt.Sprint(diagnosis.Strings(r.dryRun(3, reader).Notes)), "relay.snapshot")
		skipped := r.dryRun(0, reader, "--set=relay.snapshot=never", "--scan=2")
		require.Equal(t, preview.Totals{Pending: 2, Skip: 2}, skipped.Totals)
		require.False(t, skipped.Complete)

		r.set("relay.snapshot", "initial")
		report := r.dryRun(3, reader)
		require.Equal(t, want, report.Totals)
		r.requireRunMatches(report)
		parked := r.dryRun(0)
		require.Equal(t, preview.Totals{Pending: 1, Hold: 1}, parked.Totals)
		require.Equal(t, "shop-e6", parked.Events[0].EventID)
		if r.isPostgres() {
			r.refuses("GRANT SELECT", "run", "--dry-run", reader)
		}
		r.refuses("republish", "run", "--dry-run", "--set=relay.after_send=mark", "--set=relay.snapshot=")
	})
}

func TestDryRunOfAMappedTableNeedsNoCompanion(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.table = "messages"
		r.exec("CREATE TABLE messages (id VARCHAR(36) PRIMARY KEY, content TEXT, occurred_on TIMESTAMP NULL, processed_on TIMESTAMP NULL)")
		valid := `{"key": "a", "to": "` + r.name + `"}`
		for i, content := range []string{valid, valid, `{"key"`, valid, `{"key": "a", "to": "not a topic"}`, valid} {
			r.exec(fmt.Sprintf("INSERT INTO messages VALUES ('m%d', '%s', '2026-01-05 10:00:0%d', NULL)", 9-i, content, i))
		}
		r.exec("UPDATE messages SET processed_on = occurred_on WHERE id = 'm9'")
		for key, value := range map[string]string{
			"preset": "none", "table": r.table, "event_id_prefix": "shop-", "order_by": "occurred_on", "columns.id": "id", "columns.payload": "content",
			"columns.message_key": "content$.key", "columns.topic": "content$.to", "columns.created_at": "occurred_on", "columns.sent_at": "processed_on",
		} {
			r.set("outbox."+key, value)
		}
		first := r.dryRun(0, "--scan=1")
		require.False(t, first.Complete)
		require.Equal(t, "shop-m8", first.Events[0].EventID)
		_, _, code := r.run("schema", "status")
		require.NotZero(t, code, "the dry run created the companion table")

		report := r.dryRun(3, r.selectOnlyFlag())
		require.Equal(t, preview.Totals{Pending: 5, Send: 2, Reject: 2, Hold: 1}, report.Totals)
		r.ok("schema", "apply")
		r.requireRunMatches(report)
		require.Equal(t, preview.Totals{Pending: 1, Hold: 1}, r.dryRun(0).Totals)
	})
}
