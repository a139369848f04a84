package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVerify_AnEmptyRangeFailsOnlyIfTheZoneIsUnknown(t *testing.T) {
	eachTableWithoutReceipts(t, func(t *testing.T, r *rig, kind string) {
		r.lossBetweenRecords(kind)
		const emptyRange = "--since=2100-01-01"
		if kind == "mapped" {
			if !r.isPostgres() && r.server != onSQLite { // MySQL's timestamp is an instant.
				r.verifyReport(0, emptyRange)
				r.exec("ALTER TABLE outbox_events MODIFY created_at datetime")
			}
			require.Contains(t, r.refusal(3, "verify", emptyRange), "set outbox.time_zone")
			r.verifyReport(3, "--until=2000-01-01")
			r.set("outbox.time_zone", "UTC")
		}
		require.Zero(t, r.verifyReport(0, emptyRange).Checked)
	})
}

func TestVerify_ALossInAnotherTimeZoneDoesNotPass(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.exec("ALTER DATABASE " + r.name + " SET timezone = 'Asia/Shanghai'")
	r.articleTable()
	r.verifyReport(0)
	r.insert(1, 1)
	r.exec("UPDATE outbox_events SET status = 'SENT', created_at = now() AT TIME ZONE 'UTC'")
	require.Zero(t, r.verifyReport(3, "--since=1h").Checked)
	require.EqualValues(t, 1, r.verifyReport(3, "--since=1h", "--set=outbox.time_zone=UTC").Totals.Missing)

	r.exec("ALTER TABLE outbox_events ALTER created_at TYPE timestamptz; UPDATE outbox_events SET created_at = now() - interval '2 hours'")
	require.Zero(t, r.verifyReport(0, "--since=1h").Checked)
}
