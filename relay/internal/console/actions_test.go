package console

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/schema"
)

type actionFixture struct{ *fixture }

func newActionFixture(t *testing.T) actionFixture {
	t.Parallel()
	f := newFixture(t)
	_, err := schema.Layout{}.ApplyAudit(t.Context(), f.db, outbox.SQLite)
	f.must(err)
	t.Cleanup(f.server.jobs.close)
	return actionFixture{f}
}

func (f actionFixture) plan(action string) (p plan) {
	f.t.Helper()
	f.get("/api/v1/actions/" + action).want(200).decode(&p)
	return p
}

func (f actionFixture) confirm(p plan) response {
	return f.postJSON("/api/v1/jobs", `{"plan": "`+p.ID+`", "reason": "it's fixed"}`)
}

func (f actionFixture) finish(p plan) (j job) {
	f.t.Helper()
	f.confirm(p).want(202)
	f.server.jobs.wg.Wait()
	f.get("/api/v1/jobs/" + p.ID).want(200).decode(&j)
	return j
}

func (f actionFixture) query(query string) (value string) {
	f.t.Helper()
	f.must(f.db.QueryRowContext(f.t.Context(), query).Scan(&value))
	return value
}

func TestActionChangesOnlyTheCountedEvents(t *testing.T) {
	f := newActionFixture(t)
	f.insert("later", nil)
	for _, id := range []string{"counted", "sent", "other-cause"} {
		f.insert(id, columns{"status": "DEAD", "last_error": "too large"})
	}
	p := f.plan("discard?error=large")
	require.EqualValues(t, 3, p.Count)
	f.exec("UPDATE outbox_events SET status = 'DEAD', last_error = 'too large', next_retry_at = '2999-01-01' WHERE event_id = 'later'")
	f.exec("UPDATE outbox_events SET status = 'SENT' WHERE event_id = 'sent'")
	f.exec("UPDATE outbox_events SET last_error = 'denied' WHERE event_id = 'other-cause'")

	j := f.finish(p)
	require.Equal(t, []any{jobCompleted, int64(1), int64(2)}, []any{j.State, j.Done, j.Skipped})
	require.Equal(t, "counted", f.query("SELECT group_concat(event_id) FROM outbox_events WHERE last_error LIKE 'discarded%'"))
	f.get("/api/v1/audit").want(200, j.AuditID, `"actor":"alice"`, `"reason":"it's fixed"`, `"events":1,`)
	require.EqualValues(t, 1, f.finish(f.plan("retry?id=counted")).Done, "a discarded event can be retried by id")
}

func TestDoubleSubmitActsOnce(t *testing.T) {
	f := newActionFixture(t)
	f.insert("e1", columns{"status": "DEAD"})
	p := f.plan("retry?id=e1")
	var wg sync.WaitGroup
	responses := make([]response, 5)
	for i := range responses {
		wg.Go(func() { responses[i] = f.post("/jobs", url.Values{"plan": {p.ID}, "reason": {"fixed"}}) })
	}
	wg.Wait()
	for _, r := range responses {
		require.Equal(t, "/jobs/"+p.ID, r.want(303).Header().Get("Location"))
	}
	f.server.jobs.wg.Wait()
	require.Equal(t, "fixed", f.finish(p).Reason)
	require.Equal(t, "1", f.query("SELECT count(*) FROM outbox_audit"))
}

func TestUnclearActionsAreRejected(t *testing.T) {
	f := newActionFixture(t)
	f.insert("e1", columns{"status": "DEAD"})
	for _, verb := range []string{"retry", "discard", "replay"} {
		for _, query := range []string{"", "limit=5", "after=1", "id=", "status=,", "status=ded", "since=0s", "since=1h&key=", "since=1h&kye=a",
			"since=1h&key=a;b", "since=1h&key=%zz", "key=a&key=b", "type=%00", "since=1h&limit=0", "since=1h&limit=50001"} {
			f.get("/api/v1/actions/" + verb + "?" + query).want(400)
		}
	}
	f.get("/actions/replay?status=DEAD").want(400, "only SENT")
	f.get("/actions/delete?status=DEAD").want(404)
	f.get("/actions/retry?id=unknown").want(200, "No eligible events", "not found").without(`name="plan"`)

	p := f.plan("retry?status=dead")
	for _, rest := range []string{``, `, "reason": " \t"`, `, "reason": "\u0000"`, `, "reason": "` + strings.Repeat("x", 501) + `"`,
		`, "reason": "x", "dry_run": true`, `, "reason": "x", "actor": "bob"`, `, "reason": "x"} {`} {
		f.postJSON("/api/v1/jobs", `{"plan": "`+p.ID+`"`+rest+`}`).want(400)
	}
	f.post("/jobs", url.Values{"plan": {p.ID}, "reason": {"x"}, "limit": {"1"}}).want(400)
	f.post("/jobs?dry_run=1", url.Values{"plan": {p.ID}, "reason": {"x"}}).want(400)
	f.confirm(plan{}).want(400, "plan_required")
	f.confirm(plan{ID: "unknown"}).want(409, "plan_expired")
	f.get("/api/v1/jobs").want(200, `"jobs":[]`)
	require.Equal(t, "DEAD", f.query("SELECT status FROM outbox_events"))
}

func TestReplayWarnsAboutOrderAndContinuesPastItsLimit(t *testing.T) {
	f := newActionFixture(t)
	for _, id := range []string{"e1", "e2", "e3"} {
		f.insert(id, columns{"status": "SENT", "aggregate_id": "k"})
	}
	f.get("/actions/replay?key=k&limit=2").want(200, "2 events selected", "out of order", "More events match", "postrider events replay --key k --limit 2")
	j := f.finish(f.plan("replay?key=k&limit=2&since=1h"))
	f.get("/audit").want(200, "/jobs/"+j.ID)
	f.get("/jobs/"+j.ID).want(200, "2 of 2", "/actions/replay?after=2&amp;key=k")
	require.Regexp(t, `&since=20[^&]+Z&`, j.Remaining, "an age would move past some events")
	f.exec("UPDATE outbox_events SET status = 'SENT'")
	require.Empty(t, f.finish(f.plan("replay?"+j.Remaining)).Remaining)
	require.Equal(t, "e3", f.query("SELECT group_concat(event_id) FROM outbox_events WHERE status = 'FAILED'"))
}

// interruptedStore calls interrupt between the first batch of a retry and the next.
type interruptedStore struct {
	*table.Store
	interrupt func()
}

func (s interruptedStore) Retry(ctx context.Context, f event.Filter, dryRun bool) (done, skipped int64, err error) {
	defer s.interrupt()
	return s.Store.Retry(ctx, f, dryRun)
}

func TestCanceledJobRecordsHowFarItGot(t *testing.T) {
	f := newActionFixture(t)
	f.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1001)
		INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status, next_retry_at)
		SELECT i, 'order', i, 'Created', '{}', 'DEAD', '2999-01-01' FROM n`)
	// Planned without the request's timeout, which a slow machine could exceed.
	p, err := planners["retry"](f.server, t.Context(), url.Values{"status": {"DEAD"}})
	f.must(err)
	f.server.jobs.addPlan(f.server.bind(p))
	f.server.Backend = func(context.Context) (*Backend, error) {
		return &Backend{Store: store.Marked(f.server.Config, interruptedStore{f.store, func() { f.post("/jobs/"+p.ID+"/cancel", nil) }})}, nil
	}
	j := f.finish(*p)
	require.Equal(t, []any{jobCanceled, int64(1000), "alice"}, []any{j.State, j.Done, j.CanceledBy})
	require.Equal(t, "1000", f.query("SELECT count(*) FROM outbox_events WHERE status = 'FAILED'"))
	require.Equal(t, "stopped 1000", f.query("SELECT outcome || ' ' || events FROM outbox_audit"))
}

func TestActionWithoutAuditTableOrDatabase(t *testing.T) {
	f := newActionFixture(t)
	f.exec("DROP TABLE outbox_audit")
	f.insert("e1", columns{"status": "DEAD"})
	p, second := f.plan("discard?id=e1"), f.plan("retry?id=e1")
	require.Contains(t, p.Warnings[0], "will not be audited")
	require.Contains(t, f.finish(p).Warnings[0], "is not audited")
	f.get("/audit").want(200, "schema apply --only audit", "/jobs/"+p.ID)

	f.down = errors.New("connection refused")
	require.Equal(t, jobFailed, f.finish(second).State)
	f.get("/jobs/"+second.ID).want(200, "stopped early", "/actions/retry?id=e1")
	f.get("/actions/retry?id=e1").want(503)
	f.get("/audit").want(503)
}

func TestActionPagesShowValuesAsText(t *testing.T) {
	f := newActionFixture(t)
	const markup = `"><img src=x>`
	f.insert(markup, columns{"status": "DEAD", "event_type": markup, "last_error": markup})
	action := "retry?key=" + url.QueryEscape(markup)
	p := f.plan(action)
	f.post("/jobs", url.Values{"plan": {p.ID}, "reason": {markup}}).want(303)
	f.server.jobs.wg.Wait()
	for _, path := range []string{"/actions/" + action, "/jobs/" + p.ID, "/audit"} {
		f.get(path).want(200, "&lt;img src=x").without("<img src=x")
	}
}

func TestAuditPagesNeitherSkipNorRepeat(t *testing.T) {
	f := newActionFixture(t)
	f.get("/audit").want(200, "No audit entries")
	add := func(id string, day int) {
		f.exec(`INSERT INTO outbox_audit (id, started_at, actor, database_user, action, table_name, selection, reason)
			VALUES (?, ?, 'bob', '', 'retry', 't', 'not JSON', '')`, id, time.Date(2025, 1, day, 0, 0, 0, 0, time.UTC).Format(time.RFC3339))
	}
	for id, day := range map[string]int{"a": 3, "b": 2, "c": 2, "d": 2, "e": 1} {
		add(id, day)
	}
	var ids, after string
	for i := range 3 {
		var page auditPage
		f.get("/api/v1/audit?limit=2&after=" + after).want(200).decode(&page)
		for _, e := range page.Entries {
			ids += e.ID
		}
		after = page.Next
		add(fmt.Sprint(i), 4)
	}
	require.Equal(t, "adcbe", ids)
	require.Empty(t, after)
	f.get("/audit?limit=2").want(200, "/audit?after=1&amp;limit=2", "not JSON")
	f.get("/audit?limit=0").want(400)
}

func TestReplayByIDShowsInTheAuditLogAndTheTimeline(t *testing.T) {
	f := newActionFixture(t)
	f.insert("e1", columns{"status": "SENT"})
	f.get("/event?id=e1").want(200).without("Replayed")
	f.finish(f.plan("replay?id=e1"))
	f.get("/audit").want(200, ">e1<").without("status=SENT")
	f.get("/event?id=e1").want(200, "Replayed")
	f.get("/api/v1/event?id=e1").want(200, `"replayed":true`)
}
