package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"
)

// Release 0.8.0 withheld authorization and published access_token, which this envelope puts into the value.
func TestCredentialHeaders_RecordsWithOnlySomeWithheldStillMatchTheirRows(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.useSettings("record.envelope=eventuate")
	r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, headers)
		VALUES ('e1', 'Order', 'k', 'Paid', '{}', '{"authorization": "SECRET", "access_token": "SECRET"}')`)
	r.ok("run", "--until-drained", "--set=record.headers.allow=[access_token]")
	require.EqualValues(t, 1, r.verifyReport(0).Checked)
	require.Regexp(t, `"identical": 1`, r.ok("compare", "-o", "json"))
}
