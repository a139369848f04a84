package e2e

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops"
)

// letterStates returns the state of each event's newest dead letter.
func (r *rig) letterStates() map[string]string {
	var letters []ops.DeadLetter
	list := r.ok("deadletters", "list", "--group", r.name, "--status", "open,replayed,discarded", "-o", "json")
	require.NoError(r.t, json.Unmarshal([]byte(list), &letters))
	states := map[string]string{}
	for _, l := range letters {
		states[*l.EventID] = l.State
	}
	return states
}

// Each case runs once as a job and once as the command that its preview shows, and both must end in the same way.
func TestConsoleRepairsDeadLettersAsItsCommandDoes(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		action  string
		count   int
		states  map[string]string
		applied idHistory // once the remaining records are replayed
	}{
		"discard the first": {"discard-letters?id=0:0", 1, map[string]string{"e1": "discarded", "e2": "open", "e3": "open"}, idHistory{"k0": {"e2", "e3"}}},
		"replay the second": {"replay-letters?id=e2", 2, map[string]string{"e1": "replayed", "e2": "replayed", "e3": "open"}, idHistory{"k0": {"e1", "e2", "e3"}}},
	} {
		for _, by := range []string{"job", "command"} {
			t.Run(name+" by "+by, func(t *testing.T) {
				onlyOn(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
					r.ownTable()
					r.insert(3, 1)
					api := r.startActionsAPI()
					consumer := r.consumeFrom(r)
					consumer.awaitParked(3)
					r.await("the group's offsets", func() bool {
						status, _ := api.send("GET", "deadletters?group="+r.name, "")
						return status == http.StatusOK && len(r.letterStates()) == 3
					})
					consumer.fixed.Store(true)

					if action := c.action + "&group=" + r.name; by == "job" {
						require.Equal(t, c.count, api.act(action, c.count).Done)
					} else {
						r.paste(api.call("GET", "actions/"+action, "").Command)
					}
					require.Equal(t, c.states, r.letterStates())
					require.EqualValues(t, c.count, r.auditEntries()[0].Events)

					api.act("replay-letters?group="+r.name, 3-c.count)
					r.awaitEffects(c.applied)
				})
			})
		}
	}
}
