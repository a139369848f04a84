package console

import (
	"bytes"
	"cmp"
	"context"
	"crypto/subtle"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/postrider/postrider/relay/internal/console/access"
	"github.com/postrider/postrider/relay/internal/text/httpaddr"
)

type (
	// Role is a level of access. Each includes those below it.
	Role = access.Role
	// Identity describes who sent a request.
	Identity = access.Identity
)

// The roles, lowest first.
const (
	Public   = access.Public
	Totals   = access.Totals
	Viewer   = access.Viewer
	Operator = access.Operator
)

const (
	maxRequestBody = 256 << 10
	maxRequestURL  = 64 << 10
)

var securityHeaders = map[string]string{
	"Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; " +
		"form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
	"Cross-Origin-Resource-Policy": "same-origin",
	"Referrer-Policy":              "same-origin", // with no-referrer, forms would send "Origin: null"
	"X-Content-Type-Options":       "nosniff",
}

type identityKey struct{}

func identityFrom(ctx context.Context) Identity {
	id, _ := ctx.Value(identityKey{}).(Identity)
	return id
}

func withIdentity(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, identityKey{}, id)
}

// ServeHTTP authenticates a request before routing it.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	for name, value := range securityHeaders {
		w.Header().Set(name, value)
	}
	if !s.Access.AllowsHost(r.Host) {
		s.refuse(w, r, problem(http.StatusForbidden, "access.host_not_allowed", clipText(253, httpaddr.Hostname(r.Host))))
		return
	}
	if len(r.URL.RequestURI()) > maxRequestURL {
		s.refuse(w, r, problem(http.StatusRequestURITooLong, "access.url_too_long", maxRequestURL>>10))
		return
	}
	id, err := s.Access.Identify(w, r)
	switch {
	case err != nil:
		s.refuse(w, r, authenticationError(w, err))
	case s.Prefix != "" && !strings.HasPrefix(r.URL.Path+"/", s.Prefix+"/"):
		if r.Header.Get("X-Forwarded-Prefix")+r.Header.Get("X-Forwarded-For")+r.Header.Get("Forwarded") != "" {
			s.strippedLog.Do(func() {
				s.Log.Warn("a proxy has sent a request outside http.path_prefix", "path_prefix", s.Prefix, "advice", "have the proxy keep the prefix in the path")
			})
		}
		// Not a redirect, which would loop behind a proxy that strips the prefix.
		s.refuse(w, r, problem(http.StatusNotFound, "access.outside_prefix", s.url("/")))
	default:
		s.mux.ServeHTTP(w, r.WithContext(withIdentity(r.Context(), id)))
	}
}

// refuse answers browsers in plain text, because a page's stylesheet would be refused as well.
func (s *Server) refuse(w http.ResponseWriter, r *http.Request, err error) {
	if s.isAPI(r) {
		s.fail(w, r, err)
		return
	}
	v := s.describeError(r, err)
	http.Error(w, v.Message, v.Status)
}

func authenticationError(w http.ResponseWriter, err error) error {
	if errors.Is(err, access.ErrRateLimited) {
		w.Header().Set("Retry-After", fmt.Sprint(access.LimitWindow.Seconds()))
		return problem(http.StatusTooManyRequests, "access.rate_limited")
	}
	w.Header().Set("WWW-Authenticate", `Bearer error="invalid_token"`)
	return problem(http.StatusUnauthorized, "access.invalid_token")
}

// guard enforces a route's role and, unless the request only reads, the size limit and CSRF checks.
func (s *Server) guard(rt route, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id := identityFrom(r.Context())
		if id.Role < rt.Role {
			s.deny(w, r, id, rt.Role)
			return
		}
		if rt.Pattern == signInPath {
			id.CSRF = "" // the form may predate a session opened in another tab, and carries its own credential
		}
		if err := checkSubmission(w, r, id.CSRF); err != nil {
			if errors.Is(err, errStaleForm) && rt.Pattern == "/jobs" && r.ParseForm() == nil { // The user has signed in again in another tab.
				s.showRefusal(w, r, r.PostForm, err)
			} else {
				s.fail(w, r, err)
			}
			return
		}
		next.ServeHTTP(w, r)
	})
}

func (s *Server) deny(w http.ResponseWriter, r *http.Request, id Identity, needed Role) {
	switch {
	case id.Role == Totals:
		s.fail(w, r, problem(http.StatusForbidden, "access.auth_not_configured"))
	case id.Name != "":
		s.fail(w, r, problem(http.StatusForbidden, "access.forbidden", id.Name, max(needed, Viewer)))
	case !s.Access.UsesTokens():
		s.fail(w, r, problem(http.StatusForbidden, "access.proxy_required", httpaddr.Hostname(r.RemoteAddr)))
	case s.isAPI(r):
		w.Header().Set("WWW-Authenticate", "Bearer")
		s.fail(w, r, problem(http.StatusUnauthorized, "access.unauthenticated"))
	case r.Method == http.MethodGet:
		http.Redirect(w, r, s.url(signInPath, "next", r.URL.RequestURI()), http.StatusSeeOther)
	default:
		r.Body = http.MaxBytesReader(w, r.Body, maxRequestBody)
		_ = r.ParseForm() // Without the form, signing in leads to its page.
		s.renderSignIn(w, r, s.formAddress(r), problem(http.StatusUnauthorized, "access.session_ended"))
	}
}

var errStaleForm = problem(http.StatusForbidden, "access.invalid_csrf_token")

func checkSubmission(w http.ResponseWriter, r *http.Request, csrf string) error {
	if r.Method == http.MethodGet || r.Method == http.MethodHead {
		return nil
	}
	if http.NewCrossOriginProtection().Check(r) != nil {
		return problem(http.StatusForbidden, "access.cross_origin")
	}
	// Read the body first: handlers must never act on a truncated form.
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBody))
	if errors.As(err, new(*http.MaxBytesError)) {
		return err
	} else if err != nil {
		return problem(http.StatusBadRequest, "error.invalid_request")
	}
	r.Body = io.NopCloser(bytes.NewReader(body))
	form, _ := url.ParseQuery(string(body)) // JSON requests use the header
	sent := cmp.Or(r.Header.Get("X-CSRF-Token"), form.Get("csrf"))
	if csrf != "" && subtle.ConstantTimeCompare([]byte(sent), []byte(csrf)) != 1 {
		return errStaleForm
	}
	return nil
}
