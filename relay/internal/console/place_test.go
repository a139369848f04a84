package console

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestBreadcrumbReturnsToTheFilteredList(t *testing.T) {
	f := newDeadLetterFixture(t)
	f.insert("e1", columns{"status": "DEAD"})
	f.park("a", 1, "permanent")
	const crumb = `class="breadcrumb"><a href="([^"]+)`
	for item, list := range map[string]string{"/event?id=e1": "/events?status=DEAD&type=OrderCreated", "/deadletter?group=points&id=a1": "/deadletters?group=points&key=a"} {
		f.header.Set("Referer", "http://localhost"+list)
		page := f.get(item).want(200)
		require.Equal(t, list, page.urlIn(crumb))
		f.header.Set("Referer", "http://localhost"+page.urlIn(`data-address="([^"]+)`))
		require.Equal(t, list, f.get(item).urlIn(crumb), "from one item to the next")
		f.header.Del("Referer")
		require.Equal(t, list, f.follow(f.get(page.urlIn(`lang="zh-CN" href="([^"]+)`))).urlIn(crumb))
	}
	f.header.Set("Referer", "http://localhost/audit?q=e1")
	for _, back := range []string{"", "&back=//other.test/events?a", "&back=/events/../x?a", "&back=javascript:alert(1)"} {
		require.Equal(t, "/events", f.get("/event?id=e1"+back).urlIn(crumb))
	}
}

func TestFormAddressLeadsBackToThePreviewAsItWasFilledIn(t *testing.T) {
	f := newActionFixture(t)
	f.insert("e1", columns{"status": "DEAD"})
	page := f.get("/actions/retry?id=e1&back=%2Fevents%3Fstatus%3DDEAD")
	f.exec("DROP TABLE outbox_events") // The error page that follows is not the preview's own.
	failed := f.submit(page, url.Values{"plan": {"expired"}, "reason": {"a & b"}, "to_topic": {"orders"}})
	require.Equal(t, "/actions/retry?back=%2Fevents%3Fstatus%3DDEAD&id=e1&reason=a+%26+b&to_topic=orders", failed.urlIn(`data-address="([^"]+)`))
}
