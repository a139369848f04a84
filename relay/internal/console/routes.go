package console

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/postrider/postrider/relay/internal/ops"
)

// operationTimeout limits the work behind one page or API response.
const operationTimeout = 10 * time.Second

type handler func(*Server, http.ResponseWriter, *http.Request)

type route struct {
	Method  string
	Pattern string // http.ServeMux syntax, without the prefix
	Role    Role   // the lowest role admitted
	Handler handler
}

// routes is the only way to reach a handler. Each page's file adds its own with register.
var routes []route

func register(rs ...route) { routes = append(routes, rs...) }

func (s *Server) handler(rt route) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { rt.Handler(s, w, r) })
}

// asPage renders the result of op with templates/<name>.html.
func asPage[T any](name string, op func(*Server, *http.Request) (T, error)) handler {
	return func(s *Server, w http.ResponseWriter, r *http.Request) {
		if result, ok := runOperation(s, w, r, op); ok {
			s.render(w, r, http.StatusOK, name, result)
		}
	}
}

// asJSON renders the result of op as JSON.
func asJSON[T any](op func(*Server, *http.Request) (T, error)) handler {
	return func(s *Server, w http.ResponseWriter, r *http.Request) {
		if result, ok := runOperation(s, w, r, op); ok {
			s.writeJSON(w, http.StatusOK, result)
		}
	}
}

// runOperation calls op with a timeout and writes the response if it fails.
func runOperation[T any](s *Server, w http.ResponseWriter, r *http.Request, op func(*Server, *http.Request) (T, error)) (T, bool) {
	ctx, cancel := context.WithTimeout(r.Context(), ops.TimeLimit(operationTimeout))
	defer cancel()
	result, err := op(s, r.WithContext(ctx))
	if err != nil {
		s.fail(w, r, err)
	}
	return result, err == nil
}

func (s *Server) isAPI(r *http.Request) bool {
	path, ok := s.localPath(r)
	return ok && strings.HasPrefix(path, "/api/")
}

// notFound also answers 405, which the mux cannot do once it has a catch-all pattern.
func (s *Server) notFound(w http.ResponseWriter, r *http.Request) {
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		probe := r.Clone(r.Context())
		probe.Method = method
		if _, pattern := s.mux.Handler(probe); strings.HasPrefix(pattern, method) {
			w.Header().Add("Allow", method)
		}
	}
	if w.Header().Get("Allow") != "" {
		s.fail(w, r, problem(http.StatusMethodNotAllowed, "error.method_not_allowed", r.Method))
		return
	}
	if s.Outboxes != nil && s.isAPI(r) {
		s.fail(w, r, problem(http.StatusNotFound, "outboxes.outbox_required"))
		return
	}
	s.fail(w, r, problem(http.StatusNotFound, "error.not_found"))
}
