package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

func (r *rig) orderSchema(text string) {
	dir := r.t.TempDir()
	require.NoError(r.t, os.WriteFile(filepath.Join(dir, "OrderCreated.json"), []byte(text), 0o600))
	r.set("catalog.dir", dir)
}

func (r *rig) requireInvalidEventWaitsForItsSchema() {
	r.orderSchema(`{"properties": {"n": {"type": "integer"}}}`)
	want := r.insert(4, 2)
	r.exec("UPDATE " + r.table + ` SET payload = '{"n": "hunter2"}' WHERE event_id = 'e1'`)
	r.exec("UPDATE " + r.table + ` SET payload = '{"n": "x"}', event_type = 'Other' WHERE event_id = 'e4'`)
	listed := `OrderCreated +3 +` + r.name + ` +OrderCreated.json\nOther +1 +` + r.name + ` +none`
	require.Regexp(r.t, listed, r.ok("catalog", "list"))
	require.Equal(r.t, "PAYLOAD_INVALID", r.dryRun(3).Rejected[0].Code)

	stdout, stderr, code := r.run("run", "--until-drained")
	require.Zero(r.t, code, stderr)
	dead := r.ok("events", "list", "--status=DEAD", "-o=json")
	require.Contains(r.t, dead, `$.n fails rule \"type\"`)
	require.NotContains(r.t, stdout+stderr+dead, "hunter2")
	require.Equal(r.t, map[string][]string{"k0": want["k0"]}, r.published())
	require.Regexp(r.t, listed, r.ok("catalog", "list"))
	require.Regexp(r.t, `"complete": false,\s+"scanned": 3`, r.ok("catalog", "list", "--scan=3", "-o=json"))

	r.orderSchema(`{"required": ["n"]}`)
	r.ok("events", "retry", "e1")
	r.ok("run", "--until-drained")
	require.Equal(r.t, want, r.published())
}

func TestCatalogMarksInvalidEventsDead(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(_ *testing.T, r *rig) {
		r.ownTable()
		r.requireInvalidEventWaitsForItsSchema()

		r.orderSchema(`false`)
		r.ok("verify") // a later schema does not apply to what was sent
	})
}

func TestCatalogParksInvalidEventsInLogOnlyMode(t *testing.T) {
	eachLogOps(t, nil, func(_ *testing.T, r logOps) {
		r.set("relay.snapshot", "initial")
		r.ownTable()
		r.requireInvalidEventWaitsForItsSchema()
	})
}

func TestCatalogListsTheNewestRowsOfAMappedTable(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		r.exec("CREATE TABLE messages (id VARCHAR(36) PRIMARY KEY, content TEXT, occurred_on TIMESTAMP NULL, processed_on TIMESTAMP NULL)")
		r.exec(`INSERT INTO messages VALUES ('b', '{"type": "Old"}', '2026-01-05 10:00:00', NULL), ('a', '{"type": "New"}', '2026-01-05 10:00:01', NULL)`)
		for key, value := range map[string]string{
			"preset": "none", "table": "messages", "order_by": "occurred_on", "columns.id": "id", "columns.event_id": "id", "columns.payload": "content",
			"columns.event_type": "content$.type", "columns.created_at": "occurred_on", "columns.sent_at": "processed_on",
		} {
			r.set("outbox."+key, value)
		}
		require.Regexp(t, `SCHEMA\nNew +1 +`+r.name+` +none\n$`, r.ok("catalog", "list", "--scan=1"))
	})
}
