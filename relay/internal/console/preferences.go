package console

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

func init() { register(route{"GET", "/preferences", Public, (*Server).setPreferences}) }

var preferenceValues = map[string][]string{"lang": {"en", "zh-CN"}, "theme": {"system", "light", "dark"}}

func preference(r *http.Request, name string) string {
	if c, err := r.Cookie("postrider_" + name); err == nil && slices.Contains(preferenceValues[name], c.Value) {
		return c.Value
	}
	return ""
}

// setPreferences is a GET so that it works before sign-in. It changes nothing on the server.
func (s *Server) setPreferences(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	for name, allowed := range preferenceValues {
		if value := query.Get(name); slices.Contains(allowed, value) {
			http.SetCookie(w, &http.Cookie{Name: "postrider_" + name, Value: value, Path: cmp.Or(s.listURL(), s.Prefix+"/"),
				MaxAge: 365 * 24 * 60 * 60, HttpOnly: true, SameSite: http.SameSiteLaxMode})
		}
	}
	http.Redirect(w, r, s.returnURL(query.Get("next")), http.StatusSeeOther)
}

// returnURL returns target if it is a path within the console, and otherwise the overview's.
func (s *Server) returnURL(target string) string {
	u, err := url.Parse(target)
	if err != nil || !strings.HasPrefix(target, s.Prefix+"/") || strings.HasPrefix(target, "//") || strings.HasPrefix(u.Path, "//") ||
		slices.Contains(strings.Split(u.Path, "/"), "..") {
		return s.url("/")
	}
	return u.RequestURI()
}
