package console

import (
	"html"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestTemplatesHaveNoInlineCodeOrFixedURLs(t *testing.T) {
	t.Parallel()
	forbidden := regexp.MustCompile(`<style|<script>|\s(style|on[a-z]+)="|(href|src|action)="(/|http)`)
	for name, text := range sourceFiles(t, "templates/*.html") {
		if found := forbidden.FindString(text); found != "" {
			t.Errorf("%s: %q breaks under the content security policy or a path prefix", name, found)
		}
	}
}

func TestLinkedPagesKeepThePrefixAndShowOddValuesAsText(t *testing.T) {
	t.Parallel()
	const odd = "<blink>a/b?c=#&\"'\u202e\x1b"
	f := newFixture(t, func(o *Options) { o.Prefix = "/ops/outbox" })
	f.insert("dead"+odd, columns{"status": "DEAD", "aggregate_id": odd, "event_type": odd, "last_error": odd + "\xff"})
	f.insert("waiting", columns{"aggregate_id": odd})
	f.insert("sent", columns{"status": "SENT"})
	links, tags := regexp.MustCompile(`(href|src|action)="([^"#]+)`), regexp.MustCompile(`<[^>]*>`)

	for _, lang := range preferenceValues["lang"] {
		f.header.Set("Accept-Language", lang)
		seen := map[string]bool{"/ops/outbox/": true} // the overview needs a running relay
		for queue := []string{"/ops/outbox/events"}; len(queue) > 0; queue = queue[1:] {
			page := f.get(queue[0]).without("<blink>", "%!", "ZgotmplZ")
			body := page.Body.String()
			if page.Code >= 400 && !strings.Contains(body, "<h1>Kafka") { // the fixture has no broker
				t.Errorf("%s: status %d", queue[0], page.Code)
			}
			if !utf8.ValidString(body) || strings.ContainsAny(tags.ReplaceAllString(body, ""), "\u202e\x1b") {
				t.Errorf("%s contains invisible characters", queue[0])
			}
			for _, m := range links.FindAllStringSubmatch(body, -1) {
				switch target := html.UnescapeString(m[2]); {
				case !strings.HasPrefix(target, "/ops/outbox/"):
					t.Errorf("%s links to %s", queue[0], target)
				case m[1] != "action" && !seen[target]:
					seen[target] = true
					queue = append(queue, target)
				}
			}
		}
		if !seen[f.server.eventURL("dead"+odd)] {
			t.Error("no page links to the dead event")
		}
	}
}
