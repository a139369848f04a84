package e2e

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// review checks a page, and saves a screenshot if POSTRIDER_TEST_SCREENSHOTS names a directory.
func (b *browser) review(name string, texts ...string) {
	b.inspect("en", texts...)
	if dir := os.Getenv("POSTRIDER_TEST_SCREENSHOTS"); dir != "" {
		require.NoError(b.r.t, os.WriteFile(filepath.Join(dir, name+".png"), perform(b, chromedp.FullScreenshot(100)), 0o600))
	}
}

func (b *browser) confirmJob() {
	b.submit("#reason", "fixed")
	b.awaitElement("#job[data-state=completed]")
}

func TestBrowser_RepairsAWrongTopicAndAFailingHandler(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	want := r.insert(6, 2)
	r.exec("UPDATE outbox_events SET topic = 'mis spelled' WHERE event_id = 'e2'")
	_, base := r.serveConsole()
	c := r.consumeFrom(r)
	c.awaitParked(3)
	b := r.newBrowser(base, chromedp.WindowSize(1280, 800))
	b.signIn("")
	b.review("overview", "Consumers have open dead letters")

	b.submit("#search input", "e2")
	b.review("event", "Waiting behind it", "e4")
	b.submit("#search input", "k0")
	b.awaitElement("#events")
	require.True(t, evaluate[bool](b, `document.querySelector("#selection button").disabled`))
	evaluate[bool](b, `document.querySelector("[form=selection][value=e2]").click(), true`)
	b.review("events")
	require.Equal(t, "DEAD 1", evaluate[string](b, `document.querySelector('#states [href$=DEAD]').innerText`))
	b.follow(`#selection [formaction*=retry]`)
	b.awaitElement("#to-topic")

	b.open("failures")
	b.review("failures", "Retry to another topic")
	require.NotContains(t, b.text(), "postrider events")
	b.follow(`#causes dd a[href$="#to-topic"]`)
	b.tabTo("#reason")
	perform(b, chromedp.KeyEvent("a typo"))
	b.submit("#to-topic", r.name)
	b.review("retry", "no order between topics", "Nothing has changed yet")
	b.follow("#confirm")
	b.awaitElement("#job[data-state=completed]")
	require.Contains(t, b.text(), "a typo")

	c.fixed.Store(true)
	b.open("deadletter?id=e3&group=" + r.name)
	b.follow("#blocked-by a")
	b.review("deadletter", "no such account")
	b.follow("#blocks a")
	b.review("blocked", "k1")
	b.follow(`#blocked a[href*=release-keys]`)
	b.review("release", "1 key selected")
	b.confirmJob()
	r.awaitEffects(want)
}
