package console

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/postrider/postrider/relay/internal/ops"
)

func init() {
	register(
		route{"POST", "/event/reveal", Operator, asPage("event_reveal", (*Server).revealEvent)},
		route{"POST", "/api/v1/event/reveal", Operator, asJSON((*Server).revealEvent)},
	)
}

type revealedEvent struct {
	EventID string `json:"event_id"`
	Type    string `json:"-"`
	*ops.Revealed
}

func (s *Server) revealEvent(r *http.Request) (*revealedEvent, error) {
	b, row, err := s.requestedEvent(r)
	if err != nil {
		return nil, err
	}
	if row == nil {
		return nil, problem(http.StatusNotFound, "event.row.not_found", clipText(200, r.URL.Query().Get("id")))
	}
	revealed, err := s.reveal(r, func(audit ops.Audit) (*ops.Revealed, error) {
		return ops.RevealEvent(r.Context(), &s.Config.Config, b.Store, audit, row)
	})
	return &revealedEvent{row.ID, row.Type, revealed}, err
}

// reveal calls show with the request's user and reason.
func (s *Server) reveal(r *http.Request, show func(ops.Audit) (*ops.Revealed, error)) (*ops.Revealed, error) {
	body := struct{ Reason string }{r.FormValue("reason")}
	if strings.HasPrefix(r.Header.Get("Content-Type"), "application/json") {
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil && !errors.Is(err, io.EOF) {
			return nil, &httpError{status: http.StatusBadRequest, key: "error.invalid_request", cause: err}
		}
	}
	audit := ops.Audit{Table: s.Config.Table().Name, Actor: identityFrom(r.Context()).Name, Reason: clipText(500, body.Reason)}
	revealed, err := show(audit)
	if errors.Is(err, ops.ErrNotAudited) {
		return nil, &httpError{status: http.StatusConflict, key: "reveal.not_audited", cause: err}
	}
	return revealed, err
}
