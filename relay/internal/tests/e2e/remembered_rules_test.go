package e2e

import (
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const cardRule = "[{event_type: Paid, drop: card.number}]"

func (r *rig) requireNoCardPublished() {
	r.t.Helper()
	for _, record := range r.records() {
		require.NotContains(r.t, string(record.Value), "4111")
	}
}

func TestRememberedRules_StartWithoutOneIsRefusedUntilItIsRemoved(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"lanes", "single", "log-only"} {
		t.Run(mode, func(t *testing.T) {
			if mode != "lanes" {
				tier.Wide(t)
			}
			t.Parallel()
			r := newRig(t, onPostgres)
			if r.ownTable(); mode == "single" {
				r.useClaim(mode)
			} else if mode == "log-only" {
				r.useLogOnly()
			}
			r.ok("run", "--until-drained", "--set", "protect.rules="+cardRule)
			r.insertPaid("p1", "k", `{"card": {"number": "4111"}}`)
			refusal := r.refusal(5, "run", "--until-drained")
			require.Contains(t, refusal, "Paid$.card.number")
			require.Empty(t, r.records())
			fixes := r.finds("protect.forgotten")

			r.ok("run", "--until-drained", "--set", `protect.rules=[{event_type: "*", mask: card}]`)
			require.Len(t, r.records(), 1)
			r.requireNoCardPublished()

			r.set("protect.removed", regexp.MustCompile(`protect.removed: (.*)`).FindStringSubmatch(fixes)[1])
			require.Contains(t, r.refusal(5, "run", "--until-drained"), "has protected: *$.card")
			r.set("protect.removed", `["Paid$.card.number", "*$.card"]`)
			r.insertPaid("p2", "k", `{"card": {"number": "4111"}}`)
			r.drainLog()
			require.Contains(t, string(r.records()[1].Value), "4111")
		})
	}
}

func TestRememberedRules_StaleStandbyDoesNotTakeOver(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for _, claim := range []string{"lanes", "single"} {
		t.Run(claim, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.ownTable()
			r.useClaim(claim)
			r.set("relay.min_active", map[string]string{"lanes": "2", "single": "1"}[claim])
			first := r.start("run")
			r.insertPaid("p1", "k", "{}")
			r.awaitCount("status = 'SENT'", 1)
			stale, current := first, r.start("run", "--set", "protect.rules="+cardRule)
			if claim == "lanes" {
				current.awaitMetric("outbox_lanes_owned 8")
				require.Zero(t, current.stop())
			} else { // The stale relay waits for the lock, with the facts of its start.
				current.awaitLog("stand")
				require.Zero(t, current.stop())
				stale = r.start("run", "--set", "protect.rules="+cardRule)
				stale.awaitLog("stand")
				current = r.start("run", "--set", "protect.rules=[{event_type: Paid, drop: [card.number, cvv]}]")
				current.awaitLog("stand")
				require.Zero(t, current.stop())
				require.Zero(t, first.stop())
			}
			r.insertPaid("p2", "k", `{"card": {"number": "4111"}}`)
			require.Equal(t, 5, stale.wait())
			require.Contains(t, stale.stderr.String(), "has protected: Paid$.c")
			r.requireNoCardPublished()
		})
	}
}

func TestRememberedRules_OutlastRepairsAndBindABackfill(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insertPaid("p1", "k", `{"card": {"number": "4111"}}`)
	relay := r.start("run", "--set", "protect.rules="+cardRule)
	r.awaitCount("status = 'SENT'", 1)
	_, err := r.admin.DeleteTopic(t.Context(), r.name+".postrider")
	require.NoError(t, err)
	relay.awaitLog("the control topic was deleted")
	r.insertPaid("p2", "k", "{}")
	r.awaitCount("status = 'SENT'", 2)
	require.Zero(t, relay.stop())
	r.refusal(5, "run", "--until-drained")

	r.set("relay.lanes", "2")
	r.ok("lanes", "reset", "--yes")
	require.Contains(t, r.refusal(5, "run", "--until-drained"), "Paid$.card.number")

	r.expireEvents()
	backfill := []string{"inbox", "backfill", "--inbox", r.name + "=" + r.url, "--topics", r.name, "--dry-run"}
	require.Contains(t, r.refusal(5, backfill...), "Paid$.card.number")
	r.ok(append(backfill, "--set", "protect.rules="+cardRule)...)
}
