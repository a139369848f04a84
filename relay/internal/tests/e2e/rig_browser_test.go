package e2e

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testprocess"
)

// chromium returns the browser's path, or skips the test.
func chromium(t *testing.T) string {
	t.Helper()
	for _, name := range []string{"chromium", "chromium-browser", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	if os.Getenv("CI") == "true" {
		t.Fatal("CI=true requires chromium on PATH")
	}
	t.Skip("chromium is not installed")
	return ""
}

// browser is a headless Chromium tab, operated by keyboard alone. Its test fails on a script error, a CSP violation,
// a missing asset, a 500 response or a request outside base.
type browser struct {
	r        *rig
	ctx      context.Context
	base     string // ends with a slash
	problems testprocess.Output
}

func (r *rig) newBrowser(base string, opts ...chromedp.ExecAllocatorOption) *browser {
	r.t.Helper()
	b := &browser{r: r, base: base}
	defaults := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(chromium(r.t)), chromedp.StartTimeout(waitLimit), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.WindowSize(1280, 900), chromedp.Flag("accept-lang", "en-US"),
		// Even headless, Chromium would start a renderer for its own toolbar.
		chromedp.Flag("disable-features", "Translate,InitialWebUI,PreloadTopChromeWebUI,WebUIOmniboxPopup,WebUIOmniboxAimPopup"),
		// The defaults turn off background networking and sync. These keep all other traffic on this machine too.
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true),
		chromedp.Flag("no-proxy-server", true), chromedp.Flag("host-resolver-rules", "MAP * ~NOTFOUND, EXCLUDE 127.0.0.1"))
	// Not the test's context: cleanups still use the browser.
	allocator, stop := chromedp.NewExecAllocator(context.Background(), append(defaults, opts...)...)
	r.t.Cleanup(stop)
	b.ctx, stop = chromedp.NewContext(allocator, chromedp.WithListener(b.observe))
	r.t.Cleanup(stop)
	require.NoError(r.t, chromedp.Do(b.ctx))
	r.t.Cleanup(func() {
		assert.Empty(r.t, b.problems.String())
		if r.t.Failed() {
			page, _ := try(b, chromedp.Evaluate[string](`location.href + "\n" + document.body.innerText`))
			r.t.Logf("the browser shows %.4000s", page)
		}
		ctx, cancel := context.WithTimeout(b.ctx, 10*time.Second)
		defer cancel()
		chromedp.Cancel(ctx) // a killed Chromium leaves temporary files behind
	})
	return b
}

func (b *browser) observe(event any) {
	switch e := event.(type) {
	case *runtime.EventExceptionThrown:
		fmt.Fprintln(&b.problems, "script error:", &chromedp.ExceptionError{ExceptionDetails: e.ExceptionDetails})
	case *log.EventEntryAdded:
		if e.Entry.Source == "security" {
			fmt.Fprintln(&b.problems, e.Entry.URL, e.Entry.Text)
		}
	case *network.EventRequestWillBeSent:
		if to := e.Request.URL; !strings.HasPrefix(to, b.base) && !strings.HasPrefix(to, "data:") {
			fmt.Fprintln(&b.problems, "request outside the console:", to)
		}
	case *network.EventResponseReceived:
		if status := e.Response.Status; status == 500 || status >= 400 && strings.Contains(e.Response.URL, "/static/") {
			fmt.Fprintln(&b.problems, "status", status, "from", e.Response.URL)
		}
	}
}

func try[T any](b *browser, action chromedp.Action[T]) (T, error) {
	ctx, cancel := context.WithTimeout(b.ctx, waitLimit)
	defer cancel()
	return chromedp.Run(ctx, action)
}

func perform[T any](b *browser, action chromedp.Action[T]) T {
	b.r.t.Helper()
	result, err := try(b, action)
	require.NoError(b.r.t, err)
	return result
}

// evaluate returns the value of a JavaScript expression in the loaded page. It retries while the page is being replaced.
func evaluate[T any](b *browser, format string, args ...any) T {
	b.r.t.Helper()
	expression := fmt.Sprintf(format, args...)
	var results []T
	b.r.await("the value of "+expression, func() bool {
		results, _ = try(b, chromedp.Evaluate[[]T](`document.readyState == "complete" ? [`+expression+`] : []`))
		return len(results) > 0
	})
	return results[0]
}

// open loads a path relative to base.
func (b *browser) open(path string) {
	b.r.t.Helper()
	perform(b, chromedp.Navigate(b.base+path))
}

func (b *browser) text() string { return evaluate[string](b, "document.body.innerText") }

func (b *browser) awaitTrue(expression string) {
	b.r.t.Helper()
	b.r.await(expression, func() bool { return evaluate[bool](b, "Boolean(%s)", expression) })
}

func (b *browser) awaitElement(selector string) {
	b.r.t.Helper()
	b.awaitTrue(fmt.Sprintf("document.querySelector(%q)", selector))
}

// awaitText waits for the page to show a text without being reloaded by the user.
func (b *browser) awaitText(text string) {
	b.r.t.Helper()
	b.r.await("the text "+text, func() bool { return strings.Contains(b.text(), text) })
}

// reloadUntil reloads the page until it shows a text. Pages cache their queries, and time them out on a busy machine.
func (b *browser) reloadUntil(text string) {
	b.r.t.Helper()
	b.r.await("the text "+text, func() bool {
		if strings.Contains(b.text(), text) {
			return true
		}
		perform(b, chromedp.Reload())
		return false
	})
}

// tabTo presses Tab until an element that matches the selector has the focus.
func (b *browser) tabTo(selector string) {
	b.r.t.Helper()
	b.awaitTrue(`!document.querySelector("[autofocus]") || document.activeElement != document.body`)
	for presses := 0; !evaluate[bool](b, "document.activeElement.matches(%q)", selector); presses++ {
		require.Less(b.r.t, presses, 200, "Tab does not reach %s", selector)
		perform(b, chromedp.KeyEvent(kb.Tab))
	}
}

// press types keys, the last of which loads another page, and waits for that page.
func (b *browser) press(keys string) {
	b.r.t.Helper()
	before := evaluate[float64](b, "performance.timeOrigin")
	perform(b, chromedp.KeyEvent(keys))
	b.r.await("the next page", func() bool { return evaluate[float64](b, "performance.timeOrigin") != before })
}

// follow activates a link or a button.
func (b *browser) follow(selector string) {
	b.r.t.Helper()
	b.submit(selector, "")
}

// submit types into a field and submits its form.
func (b *browser) submit(selector, text string) {
	b.r.t.Helper()
	b.tabTo(selector)
	b.press(text + kb.Enter)
}
