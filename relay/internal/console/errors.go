package console

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/ops"
)

// httpError is an error with a status and a translatable message.
type httpError struct {
	status int
	key    string // message key; its last segment is the API's error code
	args   []any
	cause  error
}

func (e *httpError) Error() string { return english.translate(e.key, e.args...) }
func (e *httpError) Unwrap() error { return e.cause }

func problem(status int, key string, args ...any) error {
	return &httpError{status: status, key: key, args: args}
}

func databaseDown(cause error) error {
	return &httpError{status: http.StatusServiceUnavailable, key: "error.database_unavailable", cause: cause}
}

func kafkaDown(cause error) error {
	return &httpError{status: http.StatusServiceUnavailable, key: "error.kafka_unavailable", cause: cause}
}

// classifyError attributes unmarked errors to the database; callers of Kafka mark theirs with kafkaDown.
func classifyError(err error) *httpError {
	var e *httpError
	if errors.As(err, &e) {
		return e
	}
	e = &httpError{status: http.StatusServiceUnavailable, key: "error.database_unavailable", cause: err}
	switch setup := diagnosis.As(err); {
	case errors.As(err, new(*http.MaxBytesError)):
		e.status, e.key = http.StatusRequestEntityTooLarge, "error.too_large"
	case errors.Is(err, context.DeadlineExceeded):
		e.key = "error.timeout"
	case ops.IsEncodingError(err):
		e.status, e.key = http.StatusBadRequest, "error.invalid_request"
	case setup == nil:
	case setup.Kind == diagnosis.Usage:
		e.status, e.key = http.StatusBadRequest, "error.invalid_request"
	case setup.Kind == diagnosis.NotFound:
		e.status, e.key = http.StatusNotFound, "error.not_found"
	case setup.Kind == diagnosis.Conflict:
		e.status, e.key = http.StatusConflict, "error.conflict"
	case setup.Kind == diagnosis.Permission:
		e.key = "error.missing_privilege"
	}
	return e
}

// errorView is an error as pages and the API show it.
type errorView struct {
	Status  int    `json:"-"`
	Code    string `json:"code"`
	Message string `json:"message"`
	Detail  string `json:"detail,omitempty"`

	TableUnreadable bool `json:"-"` // The code is database_unavailable, although the database answers.
}

// describeError omits the cause below the viewer role, since it can name hosts, users and events.
func (s *Server) describeError(r *http.Request, err error) *errorView {
	e := classifyError(err)
	v := &errorView{Status: e.status, Code: e.key[strings.LastIndex(e.key, ".")+1:], Message: s.locale(r).translate(e.key, e.args...)}
	v.TableUnreadable = v.Code == "database_unavailable" && ops.IsUnreadableTable(e.cause)
	if e.cause != nil && identityFrom(r.Context()).Role >= Viewer {
		v.Detail = e.cause.Error()
	}
	return v
}

// fail answers with an error page, or with JSON under /api/.
func (s *Server) fail(w http.ResponseWriter, r *http.Request, err error) {
	v := s.describeError(r, err)
	if s.isAPI(r) {
		s.writeJSON(w, v.Status, map[string]any{"error": v})
		return
	}
	s.render(w, r, v.Status, "error", v)
}
