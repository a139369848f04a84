package e2e

import (
	"encoding/json"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// followedBy appends the results of one insert to those of another.
func followedBy(first, then map[string][]string) map[string][]string {
	for key, ids := range then {
		first[key] = append(first[key], ids...)
	}
	return first
}

// restartIDs empties the own table so that ids start at 1 again.
func (r *rig) restartIDs() {
	switch {
	case r.isPostgres():
		r.exec("TRUNCATE outbox_events RESTART IDENTITY")
	case r.server == onSQLite:
		r.exec("DELETE FROM outbox_events")
		r.db.Exec("DELETE FROM sqlite_sequence") // exists only with AUTOINCREMENT
	default:
		r.exec("TRUNCATE outbox_events")
	}
}

// requireWaiting checks the backlog that status reports, in total and by lane.
func (r *rig) requireWaiting(want int) {
	r.t.Helper()
	var status struct {
		Outbox struct{ New struct{ Value int } }
		Lanes  []struct{ Waiting struct{ Value int } }
	}
	require.NoError(r.t, json.Unmarshal([]byte(r.ok("status", "-o", "json")), &status))
	require.Equal(r.t, want, status.Outbox.New.Value)
	if len(status.Lanes) > 0 {
		for _, lane := range status.Lanes {
			want -= lane.Waiting.Value
		}
		require.Zero(r.t, want, "events missing from the lanes")
	}
}

func TestPosition_RecreatedTablesAreSentInOrder(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMariaDB}, func(t *testing.T, r *rig) {
		r.ownTable()
		want := r.insert(100, 7)
		r.ok("run", "--until-drained")
		r.exec("DROP TABLE outbox_events; DROP TABLE IF EXISTS outbox_cursor; DROP TABLE postrider_schema")
		r.ownTable()
		want = followedBy(want, r.insert(120, 7))
		r.requireWaiting(120)
		r.ok("run", "--until-drained")
		require.Equal(t, want, r.published())
	})
}

func TestPosition_TruncatedAfterTheReleaseAndWhileRunning(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, claim := range []string{"lanes", "single", "rows"} {
		t.Run(claim, func(t *testing.T) {
			eachDatabase(t, nil, func(t *testing.T, r *rig) {
				r.set("relay.claim", claim)
				r.ownTable()
				want := r.insert(100, 7)
				require.Zero(t, r.startBinary(released, "run", "--until-drained").wait())
				r.restartIDs()
				want = followedBy(want, r.insert(120, 7))
				r.requireWaiting(120)
				relay := r.start("run")
				r.awaitCount("status = 'SENT'", 120)
				r.restartIDs()
				want = followedBy(want, r.insert(140, 7))
				r.awaitCount("status = 'SENT'", 140)
				require.Zero(t, relay.stop())
				require.Equal(t, want, r.published())
			})
		})
	}
}

func TestPosition_UntilDrainedSendsAnOldRowSetBackToNew(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(30_000, 7)
	r.exec("UPDATE outbox_events SET status = 'SENT'")
	r.ok("run", "--until-drained")
	r.exec("UPDATE outbox_events SET status = 'NEW' WHERE event_id = 'e2'")
	r.requireWaiting(1)
	r.ok("run", "--until-drained")
	require.Equal(t, map[string][]string{"k2": {"e2"}}, r.published())
}
