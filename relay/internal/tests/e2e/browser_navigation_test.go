package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// back presses the browser's Back button.
func (b *browser) back() {
	b.r.t.Helper()
	before := evaluate[string](b, "location.href + performance.timeOrigin")
	evaluate[bool](b, "setTimeout(() => history.back()), true")
	b.r.await("the previous page", func() bool { return evaluate[string](b, "location.href + performance.timeOrigin") != before })
	require.True(b.r.t, evaluate[bool](b, `document.querySelector("main") != null`), "the browser shows its own error")
}

func TestBrowser_RepairsCanBeReadAndRetracedInANarrowWindow(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, language := range []string{"en", "zh-CN"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.ownTable()
			r.insert(6, 3)
			r.exec(`UPDATE outbox_events SET event_type = 'com.example.billing.events.v1.SubscriptionRenewalFailed',
				aggregate_id = CAST(CAST(md5(aggregate_id) AS uuid) AS text), topic = CASE event_id WHEN 'e2' THEN 'b/ad' WHEN 'e3' THEN 'payment events' END,
				event_id = CASE WHEN event_id = 'e4' THEN '0198c0de-0000-7000-8000-000000000004' ELSE event_id END`)
			r.set("record.headers.deny", "postrider_replay")
			_, base := r.serveConsole()
			r.consumeFrom(r).awaitParked(2)
			r.awaitCount("status = 'DEAD'", 2)
			b := r.newBrowser(base, chromedp.WindowSize(1100, 800), chromedp.Flag("accept-lang", language))
			look := func(name string, texts ...string) {
				t.Helper()
				b.inspect(language, texts...)
				require.Empty(t, evaluate[[]string](b, `[...document.querySelectorAll("td.event a, td.event .event-id")].filter(e =>
					e.getBoundingClientRect().right > e.closest("td").getBoundingClientRect().right || e.matches(".event-id") && e.scrollWidth > e.clientWidth
				).map(e => e.outerHTML)`), "cut off in %s", name)
				if dir := os.Getenv("POSTRIDER_TEST_SCREENSHOTS"); dir != "" {
					require.NoError(t, os.WriteFile(filepath.Join(dir, fmt.Sprintf("%s-%s.png", name, language)), perform(b, chromedp.FullScreenshot(100)), 0o600))
				}
			}

			b.signIn("events?aggregate_type=Order")
			look("events", "SubscriptionRenewalFailed")
			b.follow(`#states [href$=DEAD]`)
			list := evaluate[string](b, "location.href")
			require.Contains(t, list, "aggregate_type=Order")
			b.follow(`a[href*="actions/retry"]`)
			b.tabTo("#reason")
			perform(b, chromedp.KeyEvent("a typo"))
			b.submit("#to-topic", "..")
			look("refused", "b/ad", "payment events")
			require.Equal(t, "a typo", evaluate[string](b, `document.querySelector("#reason").value`))
			b.submit("#to-topic", r.name)
			perform(b, chromedp.Reload())
			look("preview", "to_topic="+r.name)
			b.back()
			b.follow("#back")
			require.Equal(t, list, evaluate[string](b, "location.href"))

			b.follow(`a[href*="actions/retry"]`)
			b.confirmJob()
			b.awaitElement("#now.bad")
			look("job")
			b.back()
			b.open("failures")
			look("failures", "b/ad", "payment events")

			b.open("actions/discard?id=e2")
			b.confirmJob()
			b.open("event?id=e2")
			look("event", "alice ·")
			b.submit("#reveal [name=reason]", "ticket")
			b.follow(`header a[href$="/audit"]`)
			b.submit("[name=q]:not([required])", "e2")
			look("audit", "ticket")
			b.back()
			b.back()

			b.open("actions/replay?id=0198c0de-0000-7000-8000-000000000004")
			look("no-header", "record.headers.deny")
			b.follow("#no-header")
			look("no-header-preview", "--no-header")

			b.open("deadletters?group=" + r.name)
			look("deadletters", "no such account")
			b.open("actions/replay-letters?id=0:0&group=" + r.name)
			look("letters-preview", "postrider deadletters replay")
			b.confirmJob()
			b.awaitElement("#now.bad")
			look("letters-job")
			b.open("deadletter?id=0:0&group=" + r.name)
			look("deadletter", "fixed")
			b.follow("#failed-again a")
			b.awaitElement(`a[href*="actions/discard-letters"]`)
		})
	}
}
