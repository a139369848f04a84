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
