package console

import (
	"net/http"

	"github.com/postrider/postrider/relay/internal/ops"
)

func init() {
	register(
		route{"GET", "/failures", Viewer, asPage("failures", (*Server).listFailures)},
		route{"GET", "/api/v1/failures", Viewer, asJSON((*Server).listFailures)},
	)
}

type failureList struct {
	Causes         []ops.Cause      `json:"causes"`
	CausesComplete bool             `json:"causes_complete"`
	Keys           []ops.BlockedKey `json:"blocked_keys"`
	KeysComplete   bool             `json:"blocked_keys_complete"`
}

func (s *Server) listFailures(r *http.Request) (l failureList, err error) {
	b, err := s.backend(r.Context())
	if err != nil {
		return l, err
	}
	if l.Causes, l.CausesComplete, err = ops.FailureCauses(r.Context(), b.Store); err != nil {
		return l, err
	}
	l.Keys, l.KeysComplete, err = ops.BlockedKeys(r.Context(), b.Store)
	return l, err
}
