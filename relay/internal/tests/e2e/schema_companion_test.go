package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSchema_CoversTheCompanionThatASettingNeeds(t *testing.T) {
	t.Parallel()
	for key, value := range map[string]string{
		"record.timestamp":   "created_at",
		"record.headers.add": "[{name: region, column: region}]",
		"outbox.where":       "{aggregate_type: Order}",
		"outbox.order_by":    "created_at",
	} {
		t.Run(key, func(t *testing.T) {
			eachDatabase(t, map[string][]string{"record.timestamp": {onSQLite}}[key], func(t *testing.T, r *rig) {
				const companion = "outbox_events_postrider"
				require.NotContains(t, r.ok("schema", "print"), companion)
				r.set(key, value)
				require.Contains(t, r.ok("schema", "apply"), companion)
				require.Contains(t, r.ok("schema", "print"), companion)
				r.exec("ALTER TABLE outbox_events ADD region varchar(9)")
				r.ok("schema", "status")
				findings, _, _ := r.run("doctor")
				require.NotContains(t, findings, "schema apply")

				r.exec("DROP TABLE " + companion)
				status, _, code := r.run("schema", "status")
				require.Equal(t, 3, code)
				require.Contains(t, status, companion)
			})
		})
	}
}

func TestSchema_GivesAMappedTableNoSecondOutbox(t *testing.T) {
	onlyOn(t, []string{onMySQL}, func(t *testing.T, r *rig) {
		r.articleTable()
		require.NotContains(t, r.ok("schema", "print"), "CREATE TABLE IF NOT EXISTS outbox_events ")
		r.ok("schema", "apply")
		r.ok("schema", "status")
		r.table = "information_schema.tables"
		require.Zero(t, r.count("table_schema = DATABASE() AND table_name = 'outbox_events'"))
		r.ok("schema", "apply", "--only", "inbox")
		require.Equal(t, 1, r.count("table_schema = DATABASE() AND table_name = 'inbox_events'"))
	})
}

func TestOwnTable_TheAdviceForAConvertedColumnWorks(t *testing.T) {
	onlyOn(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		want := r.insert(2, 1)
		r.exec("ALTER TABLE outbox_events ALTER headers TYPE bytea USING convert_to(headers::text, 'UTF8')")
		_, advice, code := r.run("events", "list")
		require.NotZero(t, code)
		require.Contains(t, advice, "set outbox.order_by: id")
		r.set("outbox.order_by", "id")
		r.ok("events", "list")
		r.drainLog()
		require.Equal(t, want, r.published())
	})
}
