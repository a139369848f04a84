package console

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/postrider/postrider/relay/internal/ops"
)

// Outboxes makes a Server the list of a process's outboxes. Each has a Server of its own, below outboxesPath.
type Outboxes struct {
	// List returns them worst first, with the problems of discovering them.
	List func() (outboxes []ops.Summary, problems []string)
	// Open returns the console of an outbox at a path prefix, or nil if there is no such outbox.
	Open func(name, prefix string) *Server
}

const outboxesPath = "/outboxes/"

// listRoutes replace those that need an outbox.
var listRoutes = []route{
	{http.MethodGet, "/{$}", Totals, asPage("outboxes", (*Server).listOutboxes)},
	{http.MethodGet, "/api/v1/outboxes", Totals, asJSON((*Server).listOutboxes)},
	{http.MethodGet, outboxesPath + "{name}/", Totals, (*Server).serveOutbox},
	{http.MethodPost, outboxesPath + "{name}/", Totals, (*Server).serveOutbox},
}

type outboxList struct {
	Outboxes []ops.Summary `json:"outboxes"`
	Problems []string      `json:"problems"`
}

func (s *Server) listOutboxes(r *http.Request) (outboxList, error) {
	outboxes, problems := s.Outboxes.List()
	list := outboxList{append([]ops.Summary{}, outboxes...), append([]string{}, problems...)}
	if identityFrom(r.Context()).Role < Viewer { // as on the overview, errors are for viewers
		for i := range list.Outboxes {
			list.Outboxes[i].Reason = list.Outboxes[i].PublicReason
		}
		list.Problems = list.Problems[:0]
	}
	return list, nil
}

// Tone returns the CSS class of a health status.
func (outboxList) Tone(health string) string {
	return map[string]string{ops.HealthOK: "ok", ops.HealthFailing: "warn", ops.HealthStalled: "bad", ops.HealthDown: "bad"}[health]
}

// serveOutbox passes on a request that is already authenticated. The outbox's routes check its role again.
func (s *Server) serveOutbox(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("name")
	outbox := s.Outboxes.Open(name, s.Prefix+outboxesPath+url.PathEscape(name))
	if outbox == nil {
		s.fail(w, r, problem(http.StatusNotFound, "outboxes.not_found", clipText(200, name)))
		return
	}
	outbox.mux.ServeHTTP(w, r)
}

// localPath returns the request's path within the console of its outbox.
func (s *Server) localPath(r *http.Request) (path string, ok bool) {
	path, ok = strings.CutPrefix(r.URL.Path, s.Prefix)
	if rest, below := strings.CutPrefix(path, outboxesPath); below && s.Outboxes != nil {
		_, rest, _ = strings.Cut(rest, "/")
		path = "/" + rest
	}
	return path, ok
}

// listURL is "" unless this is the console of one outbox among several.
func (s *Server) listURL() string {
	if root, below := strings.CutSuffix(s.Prefix, outboxesPath+s.Config.Outbox.Name); below && root == s.Access.Prefix() {
		return root + "/"
	}
	return ""
}
