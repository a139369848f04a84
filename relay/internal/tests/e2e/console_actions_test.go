package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const actionsToken = "0123456789abcdef0123456789abcdef"

// actionsAPI calls a relay's API as the operator alice.
type actionsAPI struct{ *process }

// actionsReply has the fields of a plan, a job and an audit page.
type actionsReply struct {
	Plan, Command, State, Error, Next string
	Count, Done                       int
	Waiting                           bool
	Entries                           []struct{ Action, Actor string }
}

func (r *rig) startActionsAPI(args ...string) actionsAPI {
	file := filepath.Join(r.dir, "operators")
	require.NoError(r.t, os.WriteFile(file, []byte("alice: "+actionsToken), 0o600))
	return actionsAPI{r.start(append([]string{"run", "--set=http.auth.operator_token_file=" + file}, args...)...)}
}

func (a actionsAPI) send(method, path, body string) (status int, text []byte) {
	t := a.r.t
	t.Helper()
	host := a.awaitLog(`"http":"(?:http://)?(127\.0\.0\.1:\d+)`)[1]
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+host+"/api/v1/"+path, strings.NewReader(body))
	require.NoError(t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + actionsToken}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err = io.ReadAll(resp.Body)
	require.NoError(t, err)
	return resp.StatusCode, text
}

// call repeats a request that times out or finds the console still connecting.
func (a actionsAPI) call(method, path, body string) (reply actionsReply) {
	t := a.r.t
	t.Helper()
	a.r.await(path, func() bool {
		status, text := a.send(method, path, body)
		if status == http.StatusServiceUnavailable {
			return false
		}
		require.Less(t, status, 300, "%s", text)
		require.NoError(t, json.Unmarshal(text, &reply))
		return true
	})
	return reply
}

// act confirms an action on count events, and returns its job once that has ended or paused.
func (a actionsAPI) act(action string, count int) (job actionsReply) {
	a.r.t.Helper()
	plan := a.call("GET", "actions/"+action, "")
	require.Equal(a.r.t, count, plan.Count)
	a.call("POST", "jobs", `{"plan": "`+plan.Plan+`", "reason": "it's $fixed"}`)
	a.r.await("the job", func() bool {
		job = a.call("GET", "jobs/"+plan.Plan, "")
		return job.State != "running" || job.Waiting
	})
	require.Empty(a.r.t, job.Error)
	return job
}

// paste runs a command line in a shell and returns its output.
func (r *rig) paste(command string) string {
	path, err := current()
	require.NoError(r.t, err)
	bash := func() (string, error) { return "bash", nil }
	p := r.startBinary(bash, "-c", `postrider() { "$0" "$@"; }; `+command, path)
	require.Zero(r.t, p.wait(), command)
	return p.stdout.String()
}

func TestConsoleActionsMatchTheirCommands(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onSQLite}, func(t *testing.T, r *rig) {
		const key = "-it's \"$HOME\" `x` *\n订单"
		r.ownTable()
		r.insert(4, 2)
		r.exec("UPDATE outbox_events SET aggregate_id = '" + strings.ReplaceAll(key, "'", "''") + "' WHERE aggregate_id = 'k1'")
		r.exec("UPDATE outbox_events SET event_id = '--e 2' WHERE event_id = 'e2'")
		const kill = "UPDATE outbox_events SET status = 'DEAD', last_error = 'too large', next_retry_at = '2099-01-01 00:00:00'"
		r.exec(kill)
		api := r.startActionsAPI()

		discard := api.act("discard?id=--e+2", 1)
		require.Equal(t, 1, discard.Done)
		r.exec(kill)
		require.Contains(t, r.paste(discard.Command), "1 discarded")
		require.Equal(t, "it's $fixed", r.auditEntries()[0].Reason)

		filter := "aggregate_type=Order&type=OrderCreated&since=2d&key=" + url.QueryEscape(key)
		retry := "retry?status=dead&status=failed&error=too+large&" + filter
		require.Contains(t, r.paste(api.call("GET", "actions/"+retry, "").Command+" --dry-run"), "2 would be retried")
		api.act(retry, 2)
		r.awaitCount("status = 'SENT'", 2)
		replay := api.act("replay?"+filter, 2)
		r.awaitCount("status = 'SENT'", 2)
		require.Contains(t, r.paste(replay.Command), "2 queued")
		r.awaitCount("status = 'SENT'", 2)
		require.Equal(t, map[string][]string{key: strings.Fields("e1 e3 e1 e3 e1 e3")}, r.published())

		first := api.call("GET", "audit?limit=2", "")
		rest := api.call("GET", "audit?after="+first.Next, "").Entries
		require.Len(t, rest, 3)
		require.Equal(t, "alice retry", rest[0].Actor+" "+rest[0].Action)
	})
}

func TestShutdownCompletesTheAuditEntryOfAConsoleJob(t *testing.T) {
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(10_500, 1)
	// The dead events leave room for one batch of the replay, and keep it from being published.
	r.exec("UPDATE outbox_events SET status = CASE WHEN id <= 9000 THEN 'DEAD' ELSE 'SENT' END, next_retry_at = '2099-01-01'")
	api := r.startActionsAPI()
	require.True(t, api.act("replay?status=SENT", 1500).Waiting)
	require.Zero(t, api.stop())
	entry := r.auditEntries()[0]
	require.Equal(t, []any{"alice", "stopped", int64(1000)}, []any{entry.Actor, entry.Outcome, entry.Events})
	require.Contains(t, api.stderr.String(), "after=10000")
}

func TestConsoleJobOnALockedRowCanBeCanceled(t *testing.T) {
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(1, 1)
	api := r.startActionsAPI()
	r.awaitCount("status = 'SENT'", 1)
	tx, err := r.db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	defer tx.Rollback()
	_, err = tx.ExecContext(t.Context(), "SELECT 1 FROM outbox_events FOR UPDATE")
	require.NoError(t, err)

	id := api.call("GET", "actions/replay?id=e1", "").Plan
	job := api.call("POST", "jobs", `{"plan": "`+id+`", "reason": "lost"}`)
	r.awaitCount("EXISTS (SELECT 1 FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock')", 1)
	r.await("the job", func() bool {
		job = api.call("POST", "jobs/"+id+"/cancel", "")
		return job.State != "running"
	})
	require.Equal(t, "canceled", job.State, job.Error)
	require.Equal(t, "stopped", r.auditEntries()[0].Outcome)
}

func TestConsoleActionsOnAMappedTable(t *testing.T) {
	tier.Full(t)
	eachAdminLayout(t, nil, func(t *testing.T, r *rig, _ adminLayout) {
		r.ok("schema", "apply")
		r.fillBox(2)
		r.discardAndRetryRejected()
	})
}

func TestConsoleActionsInLogOnlyMode(t *testing.T) {
	tier.Full(t)
	eachLogOps(t, nil, func(t *testing.T, r logOps) {
		r.ownTable()
		r.drain()
		r.insert(2, 2)
		r.discardAndRetryRejected()
	})
}

// discardAndRetryRejected lets the pending events of the keys k0 and k1 fail for lack of a topic, then repairs them.
func (r *rig) discardAndRetryRejected() {
	api := r.startActionsAPI("--set=topic="+r.name+"-missing", "--set=relay.unknown_topic_grace=1s")
	r.await("two dead events", func() bool { return api.call("GET", "actions/discard?status=DEAD", "").Count == 2 })
	require.Zero(r.t, api.stop())
	api = r.startActionsAPI()
	require.Equal(r.t, 1, api.act("discard?key=k0", 1).Done)
	require.Equal(r.t, 1, api.act("retry?status=DEAD", 1).Done)
	r.await("the retried event", func() bool { return len(r.published()["k1"]) == 1 })
	require.Empty(r.t, r.published()["k0"])
}
