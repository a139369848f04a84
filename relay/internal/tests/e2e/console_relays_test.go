package e2e

import (
	"encoding/json"
	"net/http"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops/overview"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func (r *rig) twoConsoles() (a, b actionsAPI) {
	r.set("relay.min_active", "2")
	a, b = r.startActionsAPI("--set=relay.name=a"), r.startActionsAPI("--set=relay.name=b")
	a.awaitMetric("outbox_lanes_owned 8")
	b.awaitMetric("outbox_lanes_owned 8")
	return a, b
}

func (a actionsAPI) read(path string, into any) {
	_, text := a.send("GET", path, "")
	require.NoError(a.r.t, json.Unmarshal(text, into))
}

func (a actionsAPI) preview(action string) (plan string) {
	return a.call("GET", "actions/"+action, "").Plan
}

// confirm sends one request, as a user would.
func (a actionsAPI) confirm(plan string) {
	status, text := a.send("POST", "jobs", `{"plan": "`+plan+`", "reason": "lost"}`)
	require.Equal(a.r.t, http.StatusAccepted, status, "%s", text)
}

func (a actionsAPI) awaitJob(id, state string) (job actionsReply) {
	a.r.await("the job to be "+state, func() bool {
		job = a.call("GET", "jobs/"+id, "")
		return job.State == state
	})
	return job
}

func TestConsoles_ShareAJobThatRunsOnceAndTheirCharts(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	a, b := r.twoConsoles()
	r.insert(100, 50)
	r.awaitCount("status = 'SENT'", 100)

	plan := a.preview("replay?status=SENT")
	var both sync.WaitGroup
	both.Go(func() { a.confirm(plan) })
	b.confirm(plan)
	both.Wait()
	require.Equal(t, 100, a.awaitJob(plan, "completed").Done)
	require.Equal(t, 100, b.awaitJob(plan, "completed").Done)
	require.Len(t, r.auditEntries(), 1)

	for _, console := range []actionsAPI{a, b} {
		r.await("a chart of all events", func() bool {
			var v overview.Overview
			console.read("overview", &v)
			total := 0.0
			for _, p := range v.History {
				total += p.Sent * overview.Step.Seconds()
			}
			return total == 200
		})
	}
	require.Len(t, r.records(), 200)
}

func TestConsoles_JobThroughARollingRestart(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(10_500, 1)
	// The dead events leave room for one batch of a replay, and keep it from being published.
	r.exec("UPDATE outbox_events SET status = CASE WHEN id <= 9000 THEN 'DEAD' ELSE 'SENT' END, next_retry_at = '2099-01-01'")
	a, b := r.twoConsoles()
	preview := a.preview("replay?id=e10500")
	plan := b.preview("replay?status=SENT")
	a.confirm(plan)
	r.await("the first batch", func() bool { return b.call("GET", "jobs/"+plan, "").Done == 1000 })
	require.Zero(t, a.stop())
	a = r.startActionsAPI("--set=relay.name=a")
	for _, console := range []actionsAPI{a, b} {
		console.awaitJob(plan, "stopped")
		var job struct{ Remaining string }
		console.read("jobs/"+plan, &job)
		require.Equal(t, 500, console.call("GET", "actions/replay?"+job.Remaining, "").Count)
	}

	a.confirm(preview)
	b.call("POST", "jobs/"+preview+"/cancel", "")
	a.awaitJob(preview, "canceled")
	b.awaitJob(preview, "canceled")

	killed := a.preview("replay?status=SENT")
	a.confirm(killed)
	a.Kill()
	b.awaitJob(killed, "stopped")
}

func TestConsoles_RememberAGroupWhoseTopicHasNoRows(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.set("topic", "${aggregate_type}")
	r.set("relay.after_send", "delete")
	r.exec("INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('e1', '" + r.name + "', 'k', 'Created', '{}')")
	first := r.startActionsAPI()
	c := r.consumeFrom(r)
	c.awaitParked(1)
	require.Zero(t, first.stop())
	second := r.startActionsAPI()
	r.await("the group", func() bool {
		var list json.RawMessage
		second.read("deadletters?group="+r.name, &list)
		return strings.Contains(string(list), `"event_id":"e1"`)
	})
}
