package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBackdatedRecord_IsWarnedOfAndReportedOnceDeleted(t *testing.T) {
	t.Parallel()
	for kind, always := range map[string]string{"own table": onSQLite, "log-only": ""} {
		t.Run(kind, func(t *testing.T) {
			eachDatabase(t, []string{always}, func(t *testing.T, r *rig) {
				topic := r.name + "-week"
				r.createTopic(topic, 1, map[string]*string{"retention.ms": new("604800000")})
				r.set("topic", topic)
				r.set("record.timestamp", "created_at")
				r.createMisrouted(kind)
				r.insert(1, 1)
				require.NotContains(t, r.drainLog(), "retention.ms")
				r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, created_at)
					VALUES ('old', 'Order', 'k', 'Created', '{}', '2020-01-01 00:00:00')`)
				require.Contains(t, r.drainLog(), `"retention.ms":604800000`)

				r.expire(topic, r.recordsIn(topic)[1].Offset+1)
				report := r.verifyReport(3)
				require.EqualValues(t, 1, report.Expired)
				require.Len(t, report.Missing, 1)
				require.Contains(t, report.Missing[0].Detail, "retention.ms (604800000)")
				require.Equal(t, "missing", r.traceOf("old").Record.State)
			})
		})
	}
}
