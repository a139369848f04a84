package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// tableDiagnoses lists how doctor files what it finds on a table, as "fails ID" and "notes ID". No message is
// compared, so that this stays true when one is reworded.
func (r *rig) tableDiagnoses() (filed []string, code int) {
	report, _, code := r.diagnose()
	for _, f := range report.Findings {
		filed = append(filed, "fails "+f.ID)
	}
	for _, n := range report.Notes {
		if strings.HasPrefix(n.ID, "table.") {
			require.False(r.t, n.Warning)
			filed = append(filed, "notes "+n.ID)
		}
	}
	r.t.Logf("%+v", report)
	return filed, code
}

func TestDoctor_GivesEachTableWarningItsIDAndExitCode(t *testing.T) {
	t.Parallel()
	const (
		note       = "notes table.warning"
		index      = "fails table.index"
		privileges = "fails table.privileges"
		event      = "event_id VARCHAR(64) UNIQUE, aggregate_id VARCHAR(64), payload TEXT, "
	)
	// deleting creates a table whose rows are deleted when they are sent, so that it needs no index on its status.
	deleting := func(r *rig, columns string) {
		r.legacyTable(columns)
		r.set("relay.after_send", "delete")
	}
	// uuids creates a table that needs a companion, and an index for its unsent rows.
	uuids := func(r *rig) {
		r.legacyTable("id VARCHAR(36) PRIMARY KEY, " + event + "created_at DATETIME, sent_at DATETIME")
		r.set("outbox.order_by", "created_at")
	}
	indexedUUIDs := func(r *rig) {
		uuids(r)
		r.exec("CREATE INDEX unsent ON outbox_events (sent_at)")
	}
	readyUUIDs := func(r *rig) {
		indexedUUIDs(r)
		r.ok("schema", "apply")
	}
	own := func(statements string) func(*rig) {
		return func(r *rig) {
			r.ownTable()
			r.exec(statements)
		}
	}
	const grantAll = "GRANT ALL ON ALL TABLES IN SCHEMA public TO "

	for name, c := range map[string]struct {
		server string
		setUp  func(*rig)
		want   []string
	}{
		"nothing on PostgreSQL": {onPostgres, (*rig).ownTable, nil},
		"nothing on MySQL":      {onMySQL, (*rig).ownTable, nil},
		"nothing on SQLite":     {onSQLite, (*rig).ownTable, nil},
		"order by a time":       {onPostgres, readyUUIDs, nil},
		"numeric event ids": {onSQLite, func(r *rig) {
			r.ownTable()
			r.set("outbox.preset", "article-postgres")
			r.set("outbox.columns.event_id", "id")
		}, []string{"fails duplicates.numeric-ids"}},
		"event id with the attempts": {onSQLite, func(r *rig) {
			r.ownTable()
			r.set("outbox.preset", "article-postgres")
			r.set("outbox.columns.event_id", "event_id, retry_count")
			r.set("outbox.event_id_prefix", "shop")
			r.exec("CREATE INDEX unsent ON outbox_events (status, id)")
			r.ok("schema", "apply")
		}, []string{note}},
		"assigned ids": {onMySQL, func(r *rig) {
			deleting(r, "id BIGINT PRIMARY KEY, "+event+"created_at DATETIME")
			r.exec("ALTER TABLE outbox_events CONVERT TO CHARACTER SET utf8mb4") // Some builds of MySQL 8 default to utf8mb3.
		}, []string{"fails order.unrecorded"}},
		"cached sequence": {onPostgres, own("ALTER TABLE outbox_events ALTER id SET CACHE 20; CREATE INDEX ON outbox_events (status, id)"),
			[]string{"fails order.unrecorded"}},
		"no order": {onPostgres, func(r *rig) {
			readyUUIDs(r)
			r.set("outbox.order_by", "none")
		}, []string{note}},
		"tied events": {onPostgres, func(r *rig) {
			readyUUIDs(r)
			r.exec("INSERT INTO outbox_events SELECT n, n, 'k', '{}', now() FROM generate_series(1, 2) n")
		}, []string{note}},
		"no companion": {onPostgres, indexedUUIDs, []string{note}},
		"unreadable former companion": {onPostgres, func(r *rig) {
			readyUUIDs(r)
			account := r.unprivilegedUser()
			r.exec(grantAll + account + "; ALTER TABLE outbox_events_postrider RENAME TO former_postrider; REVOKE ALL ON former_postrider FROM " + account)
			r.exec("GRANT CREATE ON SCHEMA public TO " + account)
		}, []string{note, note}},
		"pooler": {onPostgres, func(r *rig) {
			r.ownTable()
			r.usePooler()
		}, []string{note}},
		"unavailable functions": {onPostgres, func(r *rig) {
			r.ownTable()
			r.exec("REVOKE EXECUTE ON FUNCTION pg_control_system, pg_control_checkpoint FROM PUBLIC; " + grantAll + r.unprivilegedUser())
		}, []string{note, note}},
		"row security": {onPostgres, func(r *rig) {
			r.ownTable()
			r.exec("ALTER TABLE outbox_events ENABLE ROW LEVEL SECURITY; CREATE POLICY some_rows ON outbox_events USING (aggregate_type <> 'Secret'); " +
				grantAll + r.unprivilegedUser())
		}, []string{note}},

		"no index for unsent rows":           {onPostgres, uuids, []string{index, note}},
		"no index for unsent rows on SQLite": {onSQLite, uuids, []string{index, note}},
		"no index for retries":               {onPostgres, func(r *rig) { r.legacyTable("id SERIAL, " + event + legacyState) }, []string{index}},
		"no index for new rows on MySQL":     {onMySQL, own("DROP INDEX outbox_events_status_idx ON outbox_events"), []string{index}},
		"no index for new rows on SQLite":    {onSQLite, func(r *rig) { r.legacyTable("id SERIAL, " + event + legacyState) }, []string{index}},
		"narrow character set": {onMySQL, own("ALTER TABLE outbox_events MODIFY event_type VARCHAR(255) CHARACTER SET latin1 NOT NULL"),
			[]string{"fails table.warning"}},
		"narrow character set with a hidden definition": {onMySQL, func(r *rig) {
			own("ALTER TABLE outbox_events MODIFY event_type VARCHAR(255) CHARACTER SET latin1 NOT NULL")(r)
			columns := strings.Join(r.column("SELECT column_name FROM information_schema.columns WHERE table_schema = DATABASE() AND table_name = 'outbox_events'"), ", ")
			r.restrictTo(fmt.Sprintf("SELECT (%[1]s), UPDATE (%[1]s)", columns))
		}, []string{note}},
		"may not lock rows": {onPostgres, func(r *rig) {
			deleting(r, "id SERIAL, "+event+"next_retry_at DATETIME")
			r.restrictTo("SELECT, DELETE")
		}, []string{privileges}},
		"may not keep a time": {onMySQL, func(r *rig) {
			own("ALTER TABLE outbox_events MODIFY created_at DATETIME(6) NOT NULL DEFAULT NOW(6) ON UPDATE NOW(6)")(r)
			r.restrictTo("SELECT, UPDATE (status, retry_count, next_retry_at, last_error, updated_at, sent_at, kafka_topic, kafka_partition, kafka_offset)")
		}, []string{privileges}},
		"may not store the cursor": {onPostgres, func(r *rig) {
			r.ownTable()
			r.useClaim("single")
			r.restrictTo("SELECT, UPDATE")
		}, []string{privileges}},
		"another time zone": {onMySQL, func(r *rig) {
			r.ownTable()
			r.insert(1, 1)
			r.exec("UPDATE outbox_events SET status = 'SENT', created_at = UTC_TIMESTAMP() + INTERVAL 8 HOUR")
		}, []string{"fails table.time-zone"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, c.server)
			c.setUp(r)
			filed, code := r.tableDiagnoses()
			require.Equal(t, c.want, filed)
			if slices.ContainsFunc(c.want, func(s string) bool { return strings.HasPrefix(s, "fails") }) {
				require.Equal(t, 3, code)
			} else {
				require.Zero(t, code)
			}
		})
	}
}
