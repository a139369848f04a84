package endpoints

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// Serve answers a request from a service's mux. That mux may pass on only the paths below the console's prefix, so
// health, metrics and status are served there too.
func (s *Server) Serve(w http.ResponseWriter, r *http.Request, prefix string) {
	if rest, below := strings.CutPrefix(r.URL.Path, prefix); below && slices.Contains(s.paths, rest) {
		http.StripPrefix(prefix, secured(s.mux)).ServeHTTP(w, r)
		return
	}
	secured(s.mux).ServeHTTP(w, r)
}

// Misplaced reports whether a request shows that the console is mounted somewhere other than at its prefix, where its
// links and cookies point.
func (s *Server) Misplaced(r *http.Request, prefix string) bool {
	if slices.Contains(s.paths, r.URL.Path) {
		return false
	}
	// http.StripPrefix shortens the URL and leaves RequestURI as it was sent.
	if sent, err := url.ParseRequestURI(r.RequestURI); err == nil && sent.Path != r.URL.Path && strings.HasSuffix(sent.Path, r.URL.Path) {
		return true
	}
	// A mux may route a subtree that contains the prefix, or only the API.
	at := subtree(r.Pattern)
	return !strings.HasPrefix(prefix+"/", at) && !strings.HasPrefix(at, prefix+"/api/")
}

// subtree returns the fixed directory of a pattern such as "GET host/a/{rest...}", or "/" if there is none.
func subtree(pattern string) string {
	_, path, _ := strings.Cut(pattern, "/")
	if path, _, _ = strings.Cut(path, "{"); !strings.HasSuffix(path, "/") {
		return "/"
	}
	return "/" + path
}
