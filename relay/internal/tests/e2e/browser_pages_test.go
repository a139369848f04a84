package e2e

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// Values that would run if a page treated them as HTML. They are short enough for lists to show them whole.
const (
	imageMarkup  = `"><img src=x onerror=alert(1)>`
	scriptMarkup = `</script><script>alert(1)</script>`
	scriptLink   = `javascript:alert(1)`
)

// insertMarkup writes three events with markup in every field: one to be sent, a dead one, and one blocked by it.
func (r *rig) insertMarkup() {
	wide := strings.Repeat("W", 150)
	for _, e := range []struct{ id, key string }{{"sent", "a"}, {"dead", "b"}, {"next", "b"}} {
		r.exec(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, headers) VALUES ($1, $2, $3, $4, $5, $6)`,
			e.id+imageMarkup, scriptLink, e.key+imageMarkup+wide, scriptMarkup+wide, []byte("payload"+scriptMarkup+wide),
			fmt.Sprintf(`{"link": %q, %q: %q}`, scriptLink, "name"+imageMarkup, "value"+scriptMarkup+wide))
	}
	r.exec(`UPDATE outbox_events SET status = 'DEAD', next_retry_at = 'infinity', topic = $1, last_error = $2 WHERE event_id LIKE 'dead%'`,
		"topic"+imageMarkup, "broker"+imageMarkup+wide)
}

// rejectInConsumer runs a consumer that turns every event into a dead letter, and waits for the first.
func (r *rig) rejectInConsumer(reason string) {
	r.t.Cleanup(func() {
		r.admin.DeleteTopics(context.Background(), r.name+".dead", r.name+".replay")
		r.admin.DeleteGroup(context.Background(), r.name)
	})
	c := consumer.New(consumer.Options{
		Group: r.name, Topics: []string{r.name}, DB: r.db, Dialect: outbox.Postgres,
		Kafka:        []kgo.Opt{kgo.SeedBrokers(r.brokers), kgo.MetadataMinAge(100 * time.Millisecond)},
		CreateTopics: &consumer.CreateTopics{Partitions: 1, ReplicationFactor: -1},
		Handler:      func(context.Context, *sql.Tx, consumer.Event) error { return consumer.Permanent(errors.New(reason)) },
	})
	done := make(chan error, 1)
	go func() { done <- c.Run(r.t.Context()) }()
	r.t.Cleanup(func() { assert.NoError(r.t, <-done) })
	r.awaitDeadLetterRecord()
}

// inspect waits for the page to show the texts, and then checks what must hold on every page.
func (b *browser) inspect(language string, texts ...string) {
	t := b.r.t
	t.Helper()
	for _, text := range texts {
		b.reloadUntil(text)
	}
	page := evaluate[string](b, "location.href")
	for _, defect := range []struct{ name, selector, condition string }{
		{"injected markup", `[onerror], img[src=x], script:not([src])`, "true"},
		{"links that leave the console", "a[href], form", fmt.Sprintf("!(e.href ?? e.action).startsWith(%q)", b.base)},
		{"fields without a label", "input:not([type=hidden]), select, textarea", "!e.labels.length && !e.ariaLabel"},
		{"controls that Tab skips", "a, button, input:not([type=hidden]), select, summary", "e.tabIndex < 0"},
	} {
		assert.Empty(t, evaluate[[]string](b, "[...document.querySelectorAll(%q)].filter(e => %s).map(e => e.outerHTML)",
			defect.selector, defect.condition), "%s on %s", defect.name, page)
	}
	assert.Zero(t, evaluate[int](b, "document.documentElement.scrollWidth - document.documentElement.clientWidth"), "horizontal overflow on %s", page)
	assert.Equal(t, language, evaluate[string](b, "document.documentElement.lang"), page)
	assert.Equal(t, language == "zh-CN", evaluate[bool](b, `/\p{sc=Han}/u.test(document.querySelector("main").innerText)`), "Chinese text on %s", page)
	assert.NotContains(t, b.text(), "%!", "formatting error on %s", page)
}

// The tour runs in a phone-sized window, under a path prefix.
func TestBrowser_EveryPageShowsMarkupAsText(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for _, language := range []string{"en", "zh-CN"} {
		t.Run(language, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, onPostgres)
			r.ok("schema", "apply", "--payload", "bytes")
			r.insertMarkup()
			b := r.newBrowser(r.serveConsoleBehindProxy(), chromedp.IgnoreCertErrors, chromedp.Flag("accept-lang", language))
			r.rejectInConsumer("consumer" + imageMarkup)
			perform(b, chromedp.EmulateViewport(375, 700))
			escaped := url.QueryEscape(imageMarkup)

			b.open("sign-in?next=" + escaped)
			b.inspect(language)
			b.signIn("")
			b.awaitElement("#doctor .sample-age") // doctor's findings arrive with a live update
			b.inspect(language)
			for _, page := range [][]string{
				{"events", "sent" + imageMarkup, "b" + imageMarkup, scriptMarkup, "broker" + imageMarkup},
				{"events?since=" + escaped},
				{"event?id=sent" + escaped, scriptMarkup, scriptLink},
				{"event?id=dead" + escaped, "topic" + imageMarkup, "broker" + imageMarkup},
				{"event?id=next" + escaped, "dead" + imageMarkup},
				{"event?id=none" + escaped, "none" + imageMarkup},
				{"failures", "broker" + imageMarkup, "b" + imageMarkup},
				{"consumers", "consumer" + imageMarkup},
				{"actions/retry?status=DEAD&error=" + escaped, imageMarkup},
				{"actions/replay?id=sent" + escaped, imageMarkup},
				{url.PathEscape(imageMarkup), "404"},
			} {
				b.open(page[0])
				b.inspect(language, page[1:]...)
			}

			b.open("events?error=" + escaped)
			b.inspect(language, "dead"+imageMarkup)
			require.Equal(t, imageMarkup, evaluate[string](b, `document.querySelector("[name=error]").value`))
			b.follow("#events a")
			b.submit("#reveal [name=reason]", "look"+imageMarkup)
			revealed := []string{"payload" + scriptMarkup, "name" + imageMarkup, "value" + scriptMarkup, scriptLink}
			b.inspect(language, revealed...)

			confirm := func(reason string) {
				b.inspect(language, "postrider ")
				b.submit("#reason", reason)
				b.awaitElement("#job[data-state=completed]")
				b.inspect(language, reason)
			}
			b.open("deadletters?group=" + r.name)
			b.inspect(language, "sent"+imageMarkup, scriptMarkup, "consumer"+imageMarkup)
			b.follow("tbody a")
			b.inspect(language, "a"+imageMarkup, "consumer"+imageMarkup)
			b.follow(`form[action*="reveal"] button`)
			b.inspect(language, revealed...)
			b.follow(`a[href*="actions/discard"]`)
			confirm("letter" + imageMarkup)
			b.open("actions/discard?id=dead" + escaped)
			confirm("row" + scriptMarkup)

			b.open("audit")
			b.inspect(language, "look"+imageMarkup, "letter"+imageMarkup, "row"+scriptMarkup, "dead"+imageMarkup)
		})
	}
}
