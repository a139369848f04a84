package e2e

import (
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const browserToken = "token-of-the-browser-tests"

// serveConsole starts a relay whose operator is alice, and returns the URL of its listener.
func (r *rig) serveConsole() (*process, string) {
	r.t.Helper()
	file := filepath.Join(r.dir, "operators")
	require.NoError(r.t, os.WriteFile(file, []byte("alice: "+browserToken), 0o600))
	r.set("http.auth.operator_token_file", file)
	p := r.start("run")
	return p, "http://" + p.awaitLog(`"http":"(?:http://)?(127\.0\.0\.1:\d+)`)[1] + "/"
}

// serveConsoleBehindProxy returns the console's URL under a path prefix of an HTTPS reverse proxy.
func (r *rig) serveConsoleBehindProxy() string {
	r.set("http.path_prefix", "/tools/outbox")
	_, direct := r.serveConsole()
	target, err := url.Parse(direct)
	require.NoError(r.t, err)
	proxy := httptest.NewTLSServer(&httputil.ReverseProxy{Rewrite: func(request *httputil.ProxyRequest) {
		request.SetURL(target)
		request.SetXForwarded()
	}})
	r.t.Cleanup(proxy.Close)
	return proxy.URL + "/tools/outbox/"
}

// signIn asks for a page and signs in on the way to it.
func (b *browser) signIn(path string) {
	b.r.t.Helper()
	b.open(path)
	b.submit("[name=token]", browserToken)
	require.Equal(b.r.t, b.base+path, evaluate[string](b, "location.href"))
}

// poisonFirstEvent writes four events. The payload of e1 violates its schema, and e3 has the same key.
func (r *rig) poisonFirstEvent() map[string][]string {
	r.ownTable()
	r.orderSchema(`{"properties": {"n": {"type": "integer"}}}`)
	ids := r.insert(4, 2)
	r.exec(`UPDATE outbox_events SET payload = '{"n": "hunter2"}' WHERE event_id = 'e1'`)
	return ids
}

// repairFirstEvent starts from the event that has not arrived, as an operator would.
func (b *browser) repairFirstEvent(want map[string][]string) {
	r := b.r
	r.awaitCount("status = 'DEAD'", 1)
	r.awaitCount("status = 'SENT'", 2)
	require.Equal(r.t, map[string][]string{"k0": want["k0"]}, r.published())

	b.signIn("events")
	b.reloadUntil("OrderCreated")
	b.submit("#search input", "e3")
	b.reloadUntil("Blocked by an older event")
	b.follow("#waiting a")
	b.reloadUntil(`$.n fails rule "type"`)
	require.NotContains(r.t, evaluate[string](b, "document.documentElement.outerHTML"), "hunter2")

	r.exec(`UPDATE outbox_events SET payload = '{"n": 1}' WHERE event_id = 'e1'`)
	b.follow(`a[href*="actions/retry"]`)
	b.reloadUntil("postrider events retry")
	require.Regexp(r.t, `\b1\b`, evaluate[string](b, `document.querySelector("#count").innerText`))
	require.Equal(r.t, 1, r.count("status = 'DEAD'"), "counting must change nothing")
	b.submit("#reason", "typo")
	b.reloadUntil("typo")
	b.awaitElement("#job[data-state=completed]")
	r.awaitCount("status = 'SENT'", 4)
	require.Equal(r.t, want, r.published())

	b.follow(`a[href$="/audit"]`)
	b.reloadUntil("typo")
	require.Regexp(r.t, `(?is)alice.*retry.*typo.*e1`, evaluate[string](b, `document.querySelector("#audit").innerText`))
	b.open("event?id=e1&wait=8s")
	b.reloadUntil("The Kafka record matches the row")
}

func TestBrowser_RepairsAPoisonedEvent(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(_ *testing.T, r *rig) {
		want := r.poisonFirstEvent()
		_, base := r.serveConsole()
		r.newBrowser(base).repairFirstEvent(want)
	})
}

func TestBrowser_RepairsWithoutJavaScript(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	want := r.poisonFirstEvent()
	_, base := r.serveConsole()
	b := r.newBrowser(base)
	_, err := chromedp.Call(b.ctx, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	require.NoError(t, err)
	b.repairFirstEvent(want)
}

func TestBrowser_ShortcutsAndPreferences(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(4, 2)
	_, base := r.serveConsole()
	r.awaitCount("status = 'SENT'", 4)
	b := r.newBrowser(base)
	b.signIn("audit")
	for _, step := range []struct{ keys, result string }{
		{kb.Tab, ".skip-link:focus-visible"},
		{kb.Enter, "main:focus"},
		{"?", "#shortcuts:popover-open"},
		{kb.Escape, "#shortcuts:not(:popover-open)"},
	} {
		perform(b, chromedp.KeyEvent(step.keys))
		b.awaitElement(step.result)
	}
	b.press("ge")
	b.reloadUntil("OrderCreated")
	// KeyEvent would type the character even though the page prevents that.
	_, err := chromedp.Call(b.ctx, input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: "keyDown", Key: "/", Text: "/"})
	require.NoError(t, err)
	b.awaitElement("#search input:focus")
	b.press("k1" + kb.Enter)
	b.reloadUntil("OrderCreated")
	b.press("jj" + kb.Enter)
	require.Equal(t, base+"event?id=e1", evaluate[string](b, "location.href"))

	backgrounds := map[string]bool{}
	for _, theme := range []string{"dark", "light"} {
		b.tabTo("#theme-menu summary")
		perform(b, chromedp.KeyEvent(kb.Enter))
		b.follow(`a[href*="theme=` + theme + `"]`)
		backgrounds[evaluate[string](b, "getComputedStyle(document.body).backgroundColor")] = true
	}
	require.Len(t, backgrounds, 2)

	b.follow("a[lang=zh-CN]")
	b.reloadUntil("Kafka 记录与该行一致")

	b.tabTo("#user-menu summary")
	perform(b, chromedp.KeyEvent(kb.Enter))
	b.follow("#user-menu button")
	b.open("events")
	b.awaitElement("html[lang=zh-CN][data-theme=light] [name=token]")
}

func TestBrowser_ShowsOutagesAndRecovery(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(1, 1)
	database, kafka := r.proxyDatabase(), r.proxyKafka()
	relay, base := r.serveConsole()
	r.awaitCount("status = 'SENT'", 1)
	b := r.newBrowser(base)
	b.signIn("")
	const healthy = "#health[data-health=healthy]"
	b.awaitElement(healthy)

	for _, outage := range []struct {
		proxy    *tcpProxy
		overview string
		pages    map[string]string
	}{
		{database, "The database is unavailable", map[string]string{
			"events": "Database unavailable", "event?id=e1": "Database unavailable", "failures": "Database unavailable",
			"audit": "Database unavailable", "actions/replay?id=e1": "Database unavailable",
		}},
		{kafka, "Kafka is unavailable", map[string]string{
			"events": "OrderCreated", "event?id=e1": "The Kafka record was not checked",
			"consumers": "Cannot read from Kafka", "deadletters?group=" + r.name: "Cannot read from Kafka",
		}},
	} {
		outage.proxy.Down()
		b.awaitText(outage.overview)
		for path, text := range outage.pages {
			b.open(path)
			b.reloadUntil(text)
		}
		b.open("")
		outage.proxy.Up()
		b.awaitElement(healthy)
		b.open("event?id=e1")
		b.reloadUntil("The Kafka record matches the row")
		b.open("")
	}

	relay.Kill()
	b.awaitElement("#stale:not([hidden])")
}
