package console

import (
	"net/url"
	"testing"
)

func TestPreferencesOverrideTheBrowsersDefaults(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.header.Set("Accept-Language", "en")
	f.get("/missing").want(404, `<html lang="en" data-theme="system">`)
	for _, line := range f.get("/preferences?lang=zh-CN&theme=dark").want(303).Header().Values("Set-Cookie") {
		f.header.Add("Cookie", line)
	}
	f.get("/missing").want(404, `<html lang="zh-CN" data-theme="dark">`)
	f.header.Set("Cookie", "postrider_theme=sepia; postrider_lang=xx")
	f.get("/missing").want(404, `<html lang="en" data-theme="system">`)
}

func TestPreferencesRedirectOnlyWithinTheConsole(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	for next, want := range map[string]string{
		"/events?key=a%26b":     "/events?key=a%26b",
		"":                      "/",
		"https://example.test/": "/",
		"//example.test":        "/",
		"/\t/example.test":      "/",
		"/a/..//example.test":   "/",
		`/\example.test`:        "/%5Cexample.test",
		"/%2Fexample.test/ x":   "/",
	} {
		if got := f.get("/preferences?next=" + url.QueryEscape(next)).want(303).Header().Get("Location"); got != want {
			t.Errorf("next=%q redirects to %q, want %q", next, got, want)
		}
	}
}
