package console

import (
	"net/http"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/ops"
)

func init() {
	register(
		route{"GET", "/failures", Viewer, asPage("failures", (*Server).showFailures)},
		route{"GET", "/api/v1/failures", Viewer, asJSON((*Server).listFailures)},
	)
}

// failureTabs holds the count of each tab, or nil if it is unknown. A page counts its own from what it lists.
type failureTabs struct{ Events, DeadLetters *event.Count }

func addCounts(a, b event.Count) event.Count {
	return event.Count{Value: a.Value + b.Value, Exact: a.Exact && b.Exact}
}

type failuresPage struct {
	ops.Failures
	Tabs failureTabs
}

func (s *Server) showFailures(r *http.Request) (failuresPage, error) {
	failures, err := s.listFailures(r)
	if err != nil {
		return failuresPage{}, err
	}
	events := event.Count{Exact: failures.CausesComplete}
	for _, c := range failures.Causes {
		events = addCounts(events, addCounts(c.Failed, c.Dead))
	}
	return failuresPage{failures, failureTabs{&events, s.Overview.DeadLetters()}}, nil
}

func (s *Server) listFailures(r *http.Request) (ops.Failures, error) {
	b, err := s.backend(r.Context())
	if err != nil {
		return ops.Failures{}, err
	}
	failures, err := ops.ReadFailures(r.Context(), b.Store)
	for i, c := range failures.Causes {
		if s.isAPI(r) { // A page completes a remedy as it links it.
			failures.Causes[i].Remedy = s.complete(c.Remedy, "error", c.Match)
		}
	}
	return failures, err
}
