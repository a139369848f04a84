package console

import (
	"html"
	"maps"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops/blocked"
	"github.com/postrider/postrider/relay/internal/ops/deadletters"
)

// submit posts a preview's form with its hidden fields.
func (f *fixture) submit(page response, typed url.Values) response {
	form := url.Values{}
	for _, m := range regexp.MustCompile(`type="hidden" name="(\w+)" value="([^"]*)"`).FindAllStringSubmatch(page.Body.String(), -1) {
		form.Set(m[1], html.UnescapeString(m[2]))
	}
	maps.Copy(form, typed)
	return f.post("/jobs", form)
}

func (f *fixture) follow(redirect response) response {
	f.t.Helper()
	return f.get(redirect.want(303).Header().Get("Location"))
}

const cancelLink = `id="back" href="([^"]+)`

func TestRefusedConfirmationKeepsTheForm(t *testing.T) {
	f := newActionFixture(t)
	f.insert("e1", columns{"status": "DEAD"})
	page := f.get("/actions/discard?id=e1")
	long := strings.Repeat("x", 501)
	f.submit(page, url.Values{"reason": {long}}).want(400, "at most 500", `value="`+long, "1 event selected")
	again := f.submit(page, url.Values{"reason": {"a test"}, "plan": {"expired"}}).want(409, "has expired", `value="a test"`)
	require.Equal(t, "0", f.query("SELECT count(*) FROM outbox_audit"))
	f.follow(f.submit(again, url.Values{"reason": {"a test"}})).want(200, "Discard events")
	f.get("/api/v1/actions/discard?id=e1&reason=x").want(400)
}

func TestCancelReturnsToThePageThatLedToThePreview(t *testing.T) {
	f := newActionFixture(t)
	f.insert("e1", columns{"status": "DEAD"})
	const list = "/events?status=DEAD&type=OrderCreated"
	f.header.Set("Referer", "http://localhost"+list)
	page := f.get("/actions/retry?id=e1")
	require.Equal(t, list, page.urlIn(cancelLink))

	f.header.Set("Referer", "http://localhost/actions/retry?id=e1")
	require.Equal(t, list, f.follow(f.submit(page, url.Values{"reason": {"x"}, "to_topic": {"orders"}})).urlIn(cancelLink))
	require.Equal(t, list, f.follow(f.get(page.urlIn(`lang="zh-CN" href="([^"]+)`))).urlIn(cancelLink))
	for _, back := range []string{"", "&back=//other.test/", "&back=javascript:alert(1)"} {
		require.Equal(t, "/events?id=e1", f.get("/actions/retry?id=e1"+back).urlIn(cancelLink))
	}
}

func TestPreviewWarningsAreInThePagesLanguage(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.exec("DROP TABLE outbox_audit")
	f.insert("dead", columns{"status": "DEAD", "aggregate_id": "k", "topic": "a b", "last_error": "INVALID_TOPIC_EXCEPTION"})
	f.insert("other", columns{"status": "DEAD"})
	f.insert("waits", columns{"aggregate_id": "k", "topic": "a b"})
	f.insert("a1", columns{"status": "SENT", "aggregate_id": "k"})
	f.insert("foreign", columns{"status": "SENT"})
	f.park("a", 1, "permanent")
	f.park("a", 2, "behind")
	f.write("points", "orders", "foreign", "j")
	warnings := []string{unsharedWarning, deadletters.SkipWarning, blocked.ErrBlockedAgain.Error(), deadletters.Selection{TooOld: 1}.ReplayWarnings()[0]}
	for _, action := range []string{"retry?status=DEAD&to_topic=missing", "retry?id=a1&id=none&id=7&id=dead&key=j", "discard?id=a1",
		"replay?id=a1&id=dead&no_header=true", "replay?id=foreign", "replay-letters?group=points&id=a1&id=foreign&id=none", "release-keys?group=points&key=a"} {
		found := f.plan(action).Warnings
		require.NotEmpty(t, found, action)
		warnings = append(warnings, found...)
	}
	for _, text := range warnings {
		require.Regexp(t, `\p{Han}`, chinese.translateWarning(text))
		require.NotRegexp(t, `\b(the|is|are|not|to)\b`, chinese.translateWarning(text))
		require.Equal(t, text, english.translateWarning(text))
	}
	f.header.Set("Accept-Language", "zh")
	f.get("/actions/retry?id=dead&to_topic=missing").want(200, "主题 missing 不存在").without("keeps no order")
	require.EqualValues(t, `<span lang="en">See <a href="/events">Events</a></span>`, f.server.formatWarning(chinese, true, "see postrider events list"))
}

func TestListsKeepTheirFilterAndOfferOnlyPossibleActions(t *testing.T) {
	f := newActionFixture(t)
	f.insert("sent", columns{"status": "SENT", "aggregate_id": "a", "event_type": "Paid"})
	f.insert("sent-too", columns{"status": "SENT", "aggregate_id": "a"})
	f.insert("discarded", columns{"status": "DEAD", "aggregate_id": "b", "last_error": "discarded: test"})
	require.Equal(t, "/events?since=2d&status=DEAD&type=Paid", f.get("/events?type=Paid&status=SENT&since=2d").urlIn(`href="([^"]+)">DEAD`))
	for _, query := range []string{"key=a", "key=a&limit=1"} {
		f.get("/events?"+query).want(200, `href="/actions/replay?key=a"`).without("/actions/retry", "/actions/discard")
	}
	f.get("/events?key=b").want(200, `formaction="/actions/retry`).without(`href="/actions/`, "/actions/discard")
}
