package console

import (
	"html"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/text/advice"
)

func TestRemedyLinksToTheConsolesOwnAction(t *testing.T) {
	t.Parallel()
	s := newFixture(t).server
	links := regexp.MustCompile(`<a href="([^"]+)">[^<]+</a>`)
	for text, want := range map[string]string{
		"correct the cause, then run: postrider events retry --status FAILED,DEAD":        "correct the cause, then use [/actions/retry?status=FAILED%2CDEAD]",
		"run postrider events retry -c 'my relay.yaml' --outbox a e1 --to-topic NAME; or": "use [/actions/retry?id=e1#to-topic]; or",
		"postrider -c a.yaml events discard --reason REASON --yes -- '-it'\\''s'\nthen":   "[/actions/discard?id=-it%27s]\nthen",
		"then run postrider events retry for any events that are DEAD":                    "then use [/failures] for any events that are DEAD",
		"(run postrider events retry EVENT_ID, or postrider events replay --since=1h.)":   "(use [/failures], or [/actions/replay?since=1h].)",
		"run postrider events retry --status DEAD --key $'a\\nb'":                         "use [/failures]",
		"run postrider --set a=b --outbox=a events retry --to-topic NAME -- --all":        "use [/actions/retry?id=--all#to-topic]",
		"see postrider events list --status UNKNOWN":                                      "see [/events?status=UNKNOWN]",
		"see its remedy: postrider events show 'a b'":                                     "see its remedy: [/event?id=a+b]",
		"see postrider deadletters list --group 'a b'":                                    "see [/deadletters?group=a+b]",
		"replay some with postrider deadletters replay":                                   "replay some with [/consumers]",
		"run postrider inbox release --group g --key k":                                   "use [/blocked?group=g&key=k]",
		"run postrider inbox prune --group g, or postrider doctor <now>":                  "run postrider inbox prune --group g, or postrider doctor <now>",
	} {
		got := string(s.linkRemedy(true, text))
		require.Equal(t, want, html.UnescapeString(links.ReplaceAllString(got, "[$1]")))
		require.NotContains(t, got, "<now>")
	}
}

func TestPagesLinkRemediesToTheEventsThatTheyShow(t *testing.T) {
	f := newActionFixture(t)
	const lastError = "[permanent] TOO_LARGE: too large (run postrider events retry e1; or retry with --to-topic NAME)"
	f.insert("e1", columns{"status": "DEAD", "last_error": lastError})
	f.insert("e2", columns{"status": "DEAD", "last_error": lastError})
	f.insert("e3", columns{"aggregate_id": "e1"})
	f.insert("other", columns{"status": "DEAD", "last_error": "timeout"})
	for path, count := range map[string]string{"/failures": `"count":2,`, "/event?id=e2": `"count":1,`} {
		page := f.get(path).want(200, "Retry to another topic").without("postrider events", "--to-topic")
		f.get("/api/v1"+page.urlIn(`href="(/actions/retry[^"]+)#to-topic"`)).want(200, count, `"event_id":"e2"`)
	}
	for _, path := range []string{"/events", "/event?id=e3", "/actions/retry?id=e1"} {
		f.get(path).want(200, "too large").without("run postrider events")
	}
	f.header.Set("Accept-Language", "zh")
	f.get("/failures").want(200, "重试并改发到其他主题", "or use <a", "Retry to another topic")
	f.role = Viewer
	f.get("/failures").want(200, "Run postrider events retry e1").without("/actions/")
}

func TestRetryFormKeepsItsReasonAndTopic(t *testing.T) {
	f := newActionFixture(t)
	f.insert("e1", columns{"status": "DEAD", "topic": "ordres"})
	submit := func(page response, topic string) response {
		return f.submit(page, url.Values{"reason": {"a typo"}, "to_topic": {topic}})
	}
	first := f.get("/actions/retry?id=e1").want(200)
	require.Regexp(t, `(?s)action="/jobs".*name="to_topic".*id="confirm"`, first.Body.String())
	refused := submit(first, "a b").want(400, `value="a typo"`, `value="a b"`, "Kafka allows only")
	second := f.follow(submit(refused, " orders ")).want(200, `value="a typo"`, `value="orders"`, "no order between topics", "Nothing has changed yet")
	f.follow(submit(second, "")).want(200).without("to_topic=orders")
	require.Equal(t, "DEAD ordres", f.query("SELECT status || ' ' || topic FROM outbox_events"))

	submit(second, "orders").want(303)
	f.server.jobs.wg.Wait()
	require.Equal(t, "FAILED orders", f.query("SELECT status || ' ' || topic FROM outbox_events"))
	require.Equal(t, "a typo", f.query("SELECT reason FROM outbox_audit"))
	submit(second, "orders").want(303)
	submit(first, "").want(303)

	f.post("/jobs", url.Values{"plan": {"unknown"}, "reason": {"x"}, "to_topic": {"orders"}}).want(409)
	f.post("/api/v1/jobs", url.Values{"plan": {f.plan("retry?id=e1").ID}, "reason": {"x"}, "to_topic": {"orders"}}).want(400)
}

func FuzzLinkRemedy(f *testing.F) {
	f.Add(`run postrider events retry '"><b>' --to-topic x; or retry with --to-topic NAME`)
	f.Add("postrider --outbox a inbox blocked --group")
	link := regexp.MustCompile(`<a href="/[a-z][^"<>]*">[^<>]+</a>`)
	f.Fuzz(func(t *testing.T, text string) {
		rest := link.ReplaceAllString(string(new(Server).linkRemedy(true, text)), "")
		require.False(t, strings.ContainsAny(rest, `<>"`), rest)
		require.True(t, strings.HasPrefix(text, withoutRemedy(text)))
	})
}

func TestTheAPIGivesRemediesAnEmbeddedRelaysSettings(t *testing.T) {
	f := newFixture(t, func(o *Options) {
		o.Invocation = advice.Invocation{Embedded: true, Config: []advice.Flag{{Name: "--set", Value: "outbox.name=shop"}}}
	})
	f.insert("e1", columns{"status": "DEAD", "last_error": "[permanent] TOO_LARGE: too large (run postrider events retry EVENT_ID; or run postrider source drop)"})
	f.get("/api/v1/failures").want(200, `"remedy":"run postrider --set outbox.name=shop events retry EVENT_ID; or run postrider source drop"`)
	f.get("/api/v1/event?id=e1").want(200, "run postrider --set outbox.name=shop events retry e1")
}

func TestAUsersTextStaysText(t *testing.T) {
	f := newDeadLetterFixture(t)
	const text = "no account (run postrider events replay other --yes)"
	f.produce("points.dead", "k", f.now, copyHeaders("e1", 0, "permanent", text)...)
	f.insert("foreign", columns{"status": "DEAD", "last_error": text})
	f.insert("discarded", columns{"status": "DEAD", "last_error": "discarded: " + text})
	for _, path := range []string{"/deadletter?group=points&id=e1", "/deadletters?group=points", "/actions/replay-letters?group=points",
		"/event?id=foreign", "/event?id=discarded", "/events", "/actions/retry?id=foreign"} {
		f.get(path).want(200, text).without("/actions/replay?")
	}
	for _, quoted := range []string{`key "` + text + `"`, "key “" + text + "”"} {
		linked := string(f.server.linkRemedy(true, quoted+" is blocked; see postrider events list"))
		require.Equal(t, quoted+` is blocked; see <a href="/events">Events</a>`, html.UnescapeString(linked))
	}
}
