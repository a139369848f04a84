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

func TestKeyBehindAnEventDatedAheadIsShownAsBlocked(t *testing.T) {
	f := newFixture(t, func(o *Options) { o.Config.Outbox.Preset = "none" })
	const future = "2999-01-01T00:00:00.000Z"
	f.insert("reminder", columns{"aggregate_id": "other", "next_retry_at": future})
	f.insert("from-the-future", columns{"aggregate_id": "k", "created_at": future, "next_retry_at": future})
	f.insert("follower", columns{"aggregate_id": "k"})
	f.get("/failures").want(200, `data-status="ahead"`, "/actions/retry?id=from-the-future").without("reminder")
	f.get("/event?id=from-the-future").want(200, "clock and time zone", "follower", "/actions/retry?id=from-the-future")
	f.get("/events?status=AHEAD").want(200, "/actions/retry?status=AHEAD").without("reminder")
}
