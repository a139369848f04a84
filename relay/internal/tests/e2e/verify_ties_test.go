package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestVerify_RowsOfTheSameTimeAreInNoOrder(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.mapTable("id VARCHAR(36) PRIMARY KEY")
	r.logOnlyFromTheStart()
	r.ok("run", "--until-drained")
	r.exec("INSERT INTO outbox_events (id, payload) VALUES ('c', '1'), ('b', '2'), ('a', '3')")
	r.ok("run", "--until-drained")
	require.EqualValues(t, 3, r.verifyReport(0).Checked)

	r.exec("UPDATE outbox_events SET created_at = created_at - interval '1 second' WHERE id = 'a'")
	require.EqualValues(t, 1, r.verifyReport(3).Totals.OutOfOrder)
}
