package console

import "testing"

func TestScheduledEventsAreShownAndRepaired(t *testing.T) {
	f := newActionFixture(t)
	for _, id := range []string{"canceled", "advanced"} {
		f.insert(id, columns{"next_retry_at": "2999-01-01T00:00:00.000Z"})
	}
	f.insert("due-now", nil)
	f.get("/events?status=SCHEDULED").want(200, `data-status="scheduled"`, "2999", "/actions/retry?status=SCHEDULED", "/actions/discard?status=SCHEDULED").without("due-now")
	f.get("/event?id=canceled").want(200, "/actions/retry?id=canceled", "/actions/discard?id=canceled")
	f.finish(f.plan("discard?id=canceled"))
	f.finish(f.plan("retry?status=SCHEDULED"))
	if got := f.query("SELECT group_concat(status || (next_retry_at < '2999'), ' ') FROM outbox_events"); got != "DEAD0 NEW1" {
		t.Errorf("rows are %s", got)
	}
}
