package console

import (
	"net"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/payload/protect"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/schema"
)

func newRevealFixture(t *testing.T) *fixture {
	f := newFixture(t, func(o *Options) {
		o.Config.Protect.Rules = []protect.Rule{{EventType: "Paid", Encrypt: []string{"card"}}}
	})
	_, err := schema.Layout{}.ApplyAudit(t.Context(), f.db, outbox.SQLite)
	f.must(err)
	return f
}

func TestEventPageSaysWhyItWaits(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.insert("dead", columns{"status": "DEAD", "message_key": "k", "last_error": "too large"})
	f.insert("blocked", columns{"message_key": "k"})
	f.insert("discarded", columns{"status": "DEAD", "last_error": "discarded: obsolete"})
	f.insert("not_due", columns{"status": "FAILED", "retry_count": 1})
	f.insert("claimed", columns{"status": "SENDING"})
	f.insert("due", columns{"topic": "orders"})
	for _, l := range []locale{english, chinese} {
		f.header.Set("Accept-Language", l.String())
		for _, reason := range []string{"dead", "blocked", "discarded", "not_due", "claimed", "due"} {
			f.get("/event?id="+reason).want(200, l.translate("event.wait."+reason)).without("event.w", "%!")
			f.get("/api/v1/event?id="+reason).want(200, `"reason":"`+reason+`"`).without("total")
		}
	}
	f.get("/event?id=blocked").want(200, `href="/event?id=dead"`, "too large").without("/actions/")
	f.get("/event?id=discarded").want(200, "/actions/retry?id=discarded").without("/actions/discard")
	f.get("/event?id=+%22due%22%0A").want(200, `<span class="event-id mono">due</span></h1>`, `data-src="/event?id=due&amp;topic=orders`)
	f.get("/api/v1/event?id=other").want(404, "pruned")
}

func TestEventPageOffersRepairsOnceAClaimHasExpired(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.insert("held", columns{"status": "SENDING"})
	f.insert("expired", columns{"status": "SENDING", "updated_at": "2001-01-01T00:00:00.000Z"})
	shown := []string{english.translate("event.claim_expired"), "/actions/retry?id="}
	f.get("/event?id=expired").want(200, shown...)
	f.get("/event?id=held").want(200).without(shown...)
}

func TestEventPageShowsTheRowWhileKafkaIsDown(t *testing.T) {
	t.Parallel()
	silent, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer func() { _ = silent.Close() }()
	f := newFixture(t, func(o *Options) {
		o.Config.Kafka = config.Properties{"bootstrap.servers": config.NewSecret(silent.Addr().String())}
	})
	f.insert("e1", columns{"status": "SENT", "kafka_topic": "orders", "kafka_partition": 0, "kafka_offset": 0})
	f.get("/event?id=e1").want(200, "Topic orders, partition 0, offset 0", "Kafka has not answered", "/actions/replay?id=e1")
	f.get("/api/v1/event?id=e1&wait=10ms").want(200, `"status":"SENT"`, `"kafka_error"`, `"state":"unknown"`)
}

func TestEventLinksWorkForAnyIDAndShowItAsText(t *testing.T) {
	t.Parallel()
	f := newRevealFixture(t)
	for _, id := range []string{"..", "a/b//c", "50%+?#&", " padded ", "订单\n1", "\xff\xfe", `"><img src=x onerror=alert(1)>`, "</script><script>"} {
		f.insert(id, columns{"status": "DEAD", "event_type": id, "topic": id, "last_error": id, "payload": id, "headers": `{"<img src=x":"<script>"}`})
		list := f.get("/events?limit=1")
		page := f.get(list.urlIn(`href="(/event\?.*?)"`))
		f.get(page.urlIn(`href="(/actions/retry.*?)"`)).want(200, `name="plan"`)
		f.get(page.urlIn(`href="(/events\?key.*?)"`)).want(200, `href="/event?`)
		for _, r := range []response{list, page, f.post(page.urlIn(`action="(/event/reveal.*?)"`), nil)} {
			r.want(200).without("<img src=x", "<script>")
		}
	}
}

func TestRevealMasksAndAudits(t *testing.T) {
	t.Parallel()
	f := newRevealFixture(t)
	f.insert("e1", columns{"event_type": "Paid", "payload": `{"card":"4111-1","item":"teapot"}`, "headers": `{"Authorization":"hunter2","tenant":"acme"}`})
	f.get("/event?id=e1").want(200).without("teapot", "acme")
	f.get("/event/reveal?id=e1").want(405)
	f.post("/event/reveal?id=e1", url.Values{"reason": {"refund"}}).want(200, "teapot", "acme").without("4111-1", "hunter2")
	f.postJSON("/api/v1/event/reveal?id=e1", `{"reason":"refund"}`).want(200, "teapot", "audit_id").without("4111-1", "hunter2")
	var entries int
	f.must(f.db.QueryRowContext(t.Context(), `SELECT count(*) FROM outbox_audit
		WHERE actor = 'alice' AND action = 'reveal' AND reason = 'refund' AND selection LIKE '%"e1"%'`).Scan(&entries))
	require.Equal(t, 2, entries)

	f.insert("broken", columns{"event_type": "Paid", "payload": `{"card":"4111-1"`})
	f.post("/event/reveal?id=broken", nil).want(200, "cannot be masked").without("4111-1")

	f.exec("CREATE TRIGGER full_disk BEFORE INSERT ON outbox_audit BEGIN SELECT raise(FAIL, 'disk full'); END")
	f.post("/event/reveal?id=e1", nil).want(503).without("teapot")
	f.exec("DROP TABLE outbox_audit")
	f.postJSON("/api/v1/event/reveal?id=e1", "").want(409, "not_audited", "schema apply --only audit").without("teapot")
}

func TestRevealBoundsAnyPayload(t *testing.T) {
	t.Parallel()
	f := newRevealFixture(t)
	for want, payload := range map[string]any{
		"truncated": strings.Repeat("订", 200_000), "tombstone": nil, "ff 00 01": []byte{0xff, 0, 1},
		"[[[[": strings.Repeat("[", 5000) + strings.Repeat("]", 5000),
	} {
		f.exec("DELETE FROM outbox_events")
		f.insert("e1", columns{"payload": payload})
		require.Less(t, f.post("/event/reveal?id=e1", nil).want(200, want).without(`\x`).Body.Len(), 300<<10)
	}
}

func TestRevealExplainsMalformedHeaders(t *testing.T) {
	t.Parallel()
	f := newRevealFixture(t)
	f.insert("e1", columns{"headers": `["hunter2"]`})
	f.post("/event/reveal?id=e1", nil).want(200, "The row is malformed").without("hunter2")
	f.postJSON("/api/v1/event/reveal?id=e1", "").want(200, `"malformed":"headers`).without("hunter2")
}
