package console

import (
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
)

func TestDiscardedEventShowsWhoDiscardedIt(t *testing.T) {
	f := newActionFixture(t)
	f.exec(`WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1200)
		INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status, next_retry_at)
		SELECT 'e<' || i, 'order', i, 'Created', '{}', 'DEAD', '2999-01-01' FROM n`)
	f.insert("e", columns{"status": "DEAD", "last_error": "discarded: by hand"})
	first, second := f.plan("discard?status=DEAD"), f.plan("discard?id=e<1100")
	f.finish(first)
	require.Zero(t, f.finish(second).Done)

	page := f.get("/event?id=e<1100").want(200, `id="discards"`, "alice · <time", "it&#39;s fixed")
	require.Equal(t, 1, strings.Count(page.Body.String(), "alice · <time"), "the second discard changed nothing")
	f.get("/event?id=e").want(200, "No audit entry").without(`id="discards"`)
	f.get("/audit?q=e<777").want(200, ">e&lt;777<", "and 1,197 more")
	for search, entries := range map[string]int{"e<1100": 2, "ALICE": 2, "it's fix": 2, "e<5": 1, "e_5": 0, "%": 0, "bob": 0} {
		var found auditPage
		f.get("/api/v1/audit?q=" + url.QueryEscape(search)).want(200).decode(&found)
		require.Len(t, found.Entries, entries, search)
	}
}

func TestDiscardedDeadLetterShowsTheReason(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.exec("DROP TABLE outbox_audit")
	f.park("a", 1, "permanent")
	f.finish(f.plan("discard-letters?group=points"))
	f.get("/deadletter?group=points&id=a1").want(200, "· alice", "it&#39;s fixed")
}

func TestJobShowsWhatBecameOfItsEvents(t *testing.T) {
	f := newActionFixture(t)
	for _, id := range []string{"e1", "e2", "e3"} {
		f.insert(id, columns{"status": "DEAD"})
	}
	job := "/jobs/" + f.finish(f.plan("retry?status=DEAD")).ID
	const success = `<span class="badge ok">`
	f.get(job).want(200, "next attempt: 3", "data-refresh").without(success)

	f.exec("UPDATE outbox_events SET status = CASE event_id WHEN 'e1' THEN 'SENT' ELSE 'DEAD' END")
	f.insert("unrelated", columns{"status": "DEAD"})
	page := f.get(job).want(200, "failed again", "Dead: 2", "Sent: 1").without(success, "data-refresh")
	f.get(page.urlIn(`href="([^"]+)">Dead: 2`)).want(200, ">e2<", ">e3<").without("unrelated")
	f.get("/api/v1"+job).want(200, `"state":"completed"`, `"now":[{"state":"dead","count":2},{"state":"sent","count":1}]`)

	f.exec("UPDATE outbox_events SET status = 'SENT'")
	f.get(job).want(200, success, "Sent: 3")
}

func TestReplayedDeadLetterLeadsToItsSuccessor(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.park("a", 1, "permanent")
	job := "/jobs/" + f.finish(f.plan("replay-letters?group=points")).ID
	f.get(job).want(200, "Not applied yet: 1")
	f.get("/deadletter?group=points&id=0:0").want(200).without("failed-again")

	f.park("a", 1, "permanent")
	f.get(job).want(200, "failed again", "With an open dead letter: 1")
	next := f.get("/deadletter?group=points&id=0:0").urlIn(`(?s)id="failed-again".*?href="([^"]+)`)
	f.get(next).want(200, "/actions/replay-letters").without("failed-again")
}

func TestHashedKeyLeadsToItsDeadLetters(t *testing.T) {
	f := newDeadLetterFixture(t)
	long := strings.Repeat("a", 600)
	f.park(long, 1, "permanent")
	f.park("b", 2, "permanent")
	list := f.get(f.get("/blocked?group=points").urlIn(`href="(/deadletters[^"]+sha256[^"]+)`)).want(200, ">a1<").without(">b2<")
	f.get("/api/v1"+list.urlIn(`href="(/actions/discard[^"]+)`)).want(200, `"count":1,`, inbox.KeyText([]byte(long)))
}

func TestDiscardThatSkippedAnEventIsNotShownForIt(t *testing.T) {
	f := newActionFixture(t)
	f.insert("a", columns{"status": "DEAD", "last_error": "too large"})
	f.insert("b", columns{"status": "DEAD"})
	stale := f.get("/actions/discard?id=a&id=b")
	f.finish(f.plan("discard?id=a"))
	f.follow(f.submit(stale, url.Values{"reason": {"stale"}}))
	require.Eventually(t, func() bool { return f.query("SELECT count(*) FROM outbox_audit WHERE outcome = 'completed'") == "2" }, time.Minute, time.Millisecond)
	f.get("/event?id=a").want(200, "it&#39;s fixed").without("<dd>stale")
	f.get("/event?id=b").want(200, "<dd>stale")
}

func TestAuditSearchFindsAKeyWhateverSelectedItsEvents(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.produce("points.dead", "ORD-7", f.now, copyHeaders("e1", 0, "permanent", "failed")...)
	f.insert("e2", columns{"status": "DEAD", "aggregate_id": "ORD-7"})
	f.insert("e3", columns{"status": "DEAD", "aggregate_id": "ORD-8"})
	for _, action := range []string{"discard-letters?group=points&id=0:0", "discard?id=e2", "discard?id=e3"} {
		f.finish(f.plan(action))
	}
	f.get("/audit?q=ord-7").want(200, ">e1<", ">e2<", "Key ORD-7").without(">e3<")
}
