package console

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

const viewerToken, operatorToken = "viewer-0123456789abcdef", "operator-0123456789abcdef"

// withAuth configures both token files, and trusts httptest's client address as a proxy.
func withAuth(t *testing.T) func(*Options) {
	return func(o *Options) {
		auth, dir := &o.Config.HTTP.Auth, t.TempDir()
		auth.ViewerTokenFile, auth.OperatorTokenFile = filepath.Join(dir, "viewer"), filepath.Join(dir, "operator")
		require.NoError(t, os.WriteFile(auth.ViewerTokenFile, []byte("vera: "+viewerToken), 0o600))
		require.NoError(t, os.WriteFile(auth.OperatorTokenFile, []byte("otto: "+operatorToken), 0o600))
		auth.Proxy.Addresses, auth.Proxy.RoleHeader = "192.0.2.1", "X-Role"
	}
}

// visitor sends requests through authentication, which fixture.do skips.
type visitor struct {
	f      *fixture
	header http.Header
}

func (f *fixture) visitor() visitor {
	return visitor{f, http.Header{"Host": {"localhost"}, "Content-Type": {"application/x-www-form-urlencoded"}}}
}

func (v visitor) with(name, value string) visitor {
	v.header = v.header.Clone()
	v.header.Set(name, value)
	return v
}

func (v visitor) request(method, path, body string) *http.Request {
	r := httptest.NewRequestWithContext(v.f.t.Context(), method, path, strings.NewReader(body))
	r.Header, r.Host = v.header, v.header.Get("Host")
	return r
}

func (v visitor) send(method, path, body string) response {
	w := httptest.NewRecorder()
	v.f.server.ServeHTTP(w, v.request(method, path, body))
	return response{w, v.f.t}
}

// keepCookie continues with the response's cookie and the CSRF token that belongs to it.
func (v visitor) keepCookie(r response) visitor {
	cookie, _, _ := strings.Cut(r.Header().Get("Set-Cookie"), ";")
	v = v.with("Cookie", cookie)
	id, err := v.f.server.Access.Identify(httptest.NewRecorder(), v.request("GET", "/", ""))
	v.f.must(err)
	return v.with("X-CSRF-Token", id.CSRF)
}

func (v visitor) bearer(token string) visitor { return v.with("Authorization", "Bearer "+token) }

func (v visitor) session(token string) visitor {
	return v.keepCookie(v.send("POST", "/sign-in", "token="+token).want(303))
}

func (v visitor) proxied(role string) visitor {
	v = v.with("X-Forwarded-User", "pat").with("X-Role", role)
	return v.keepCookie(v.send("GET", "/missing", ""))
}

func examplePath(rt route) string {
	path := strings.NewReplacer("{$}", "", "{file}", "console.css", "{action}", "discard").Replace(rt.Pattern)
	return regexp.MustCompile(`\{.*?\}`).ReplaceAllString(path, "1") + "?id=e1&action=discard&reason=test"
}

// lowestRole states the policy independently of the route table.
func lowestRole(rt route) Role {
	switch rt.Pattern {
	case "/static/{file}", "/preferences", "/sign-in", "/sign-out":
		return Public
	case "/{$}", "/api/v1/overview":
		return Totals
	}
	if rt.Method == http.MethodGet {
		return Viewer
	}
	return Operator
}

func TestEveryRouteEnforcesItsRole(t *testing.T) {
	t.Parallel()
	open, closed := newFixture(t), newFixture(t, withAuth(t))
	for _, f := range []*fixture{open, closed} {
		f.insert("e1", columns{"status": "DEAD", "aggregate_id": "private-key", "last_error": "private-error"})
	}
	for _, rt := range routes {
		require.GreaterOrEqual(t, rt.Role, lowestRole(rt), "%s %s", rt.Method, rt.Pattern)
		if rt.Pattern == signInPath || rt.Pattern == "/sign-out" {
			continue // their normal answers look like refusals; see TestSignInAndOut
		}
		v := closed.visitor()
		for role, visitors := range map[Role][]visitor{
			Public:   {v, v.proxied("guest")},
			Totals:   {open.visitor(), open.visitor().bearer(operatorToken), open.visitor().proxied("operator")},
			Viewer:   {v.bearer(viewerToken), v.session(viewerToken), v.proxied("viewer")},
			Operator: {v.bearer(operatorToken), v.session(operatorToken), v.proxied("operator")},
		} {
			for i, v := range visitors {
				r := v.send(rt.Method, examplePath(rt), "")
				refused := r.Code == 401 || r.Code == 403 || strings.HasPrefix(r.Header().Get("Location"), signInPath)
				require.Equal(t, role < rt.Role, refused, "%s %s as %s #%d: status %d", rt.Method, rt.Pattern, role, i, r.Code)
				require.NotEqual(t, 500, r.Code, rt.Pattern)
				require.Contains(t, r.Header().Get("Content-Security-Policy"), "default-src 'none'; script-src 'self'; style-src 'self';")
				require.Equal(t, "nosniff", r.Header().Get("X-Content-Type-Options"))
				if r.without(viewerToken, operatorToken); role < Viewer {
					r.without("private-")
				}
			}
		}
		v.bearer("outdated").send(rt.Method, examplePath(rt), "").want(401)
		v.bearer(operatorToken).with("Host", "other.test").send(rt.Method, examplePath(rt), "").want(403, "http.allowed_hosts")
	}
}

func TestEveryActionRefusesCrossSiteAndOversizedRequests(t *testing.T) {
	t.Parallel()
	f := newFixture(t, withAuth(t))
	f.insert("e1", columns{"status": "DEAD", "last_error": "unchanged"})
	otherSession := f.visitor().session(operatorToken).header.Get("X-CSRF-Token")
	for _, v := range []visitor{f.visitor().session(operatorToken), f.visitor().proxied("operator")} {
		for _, rt := range routes {
			path := examplePath(rt)
			if v.send("GET", path, ""); rt.Method == http.MethodGet {
				continue
			}
			v.with("Origin", "http://localhost:3000").send(rt.Method, path, "").want(403, "another site")
			v.with("Sec-Fetch-Site", "same-site").send(rt.Method, path, "").want(403, "another site")
			v.send(rt.Method, path, strings.Repeat("x", maxRequestBody+1)).want(413)
			v.send(rt.Method, path+strings.Repeat("x", maxRequestURL), "").want(414)
			if rt.Pattern != signInPath {
				v.with("X-CSRF-Token", "").send(rt.Method, path, "").want(403, "form has expired")
				v.with("X-CSRF-Token", otherSession).send(rt.Method, path, "").want(403, "form has expired")
			}
		}
	}
	f.get("/api/v1/events?status=DEAD").want(200, "unchanged").without("discarded:")
	f.get("/api/v1/jobs").want(200).without("discard")
}

func TestSignInAndOut(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	v := newFixture(t, withAuth(t), func(o *Options) {
		o.Prefix, o.Config.HTTP.PathPrefix, o.Log = "/box", "box/", slog.New(slog.NewTextHandler(&log, nil))
	}).visitor()
	for _, stripped := range []string{"/", "/events", "/boxes", "/api/v1/events"} {
		v.with("X-Forwarded-Prefix", "/box").send("GET", stripped, "").want(404, "/box/", "must keep this prefix")
	}
	require.Equal(t, 1, strings.Count(log.String(), "outside http.path_prefix"))
	form := v.send("GET", "/box/events?status=DEAD", "").want(303).Header().Get("Location")
	v.send("GET", form, "").want(200, `action="/box/sign-in"`, `value="/box/events?status=DEAD"`)
	v.send("POST", "/box/sign-in", "token=mistyped").want(401, "not valid").without("mistyped")
	v.send("GET", "/box/sign-in?token="+viewerToken, "").want(401).without(viewerToken)
	for next, want := range map[string]string{"/box/events": "/box/events", "//other.test": "/box/", "https://other.test/box/": "/box/"} {
		require.Equal(t, want, v.send("POST", "/box/sign-in", "token="+viewerToken+"&next="+next).Header().Get("Location"))
	}

	r := v.with("X-Forwarded-Proto", "https").send("POST", "/box/sign-in", "token="+viewerToken)
	require.Contains(t, r.Header().Get("Set-Cookie"), "Path=/box; HttpOnly; Secure; SameSite=Lax")
	require.NotContains(t, r.Header().Get("Set-Cookie"), viewerToken)
	v = v.keepCookie(r)
	csrf := v.header.Get("X-CSRF-Token")
	v.send("GET", "/box/events", "").want(200, "vera", csrf)
	r = v.with("X-CSRF-Token", "").send("POST", "/box/sign-out", "csrf="+csrf).want(303)
	require.Contains(t, r.Header().Get("Set-Cookie"), "Max-Age=0")
	v.send("GET", "/box/api/v1/events", "").want(401)
}

func TestRefusalsNameTheSetting(t *testing.T) {
	t.Parallel()
	v := newFixture(t, func(o *Options) { o.Config.HTTP.AllowedHosts = "https://Box.test:8443/, *.corp.test" }).visitor()
	for _, host := range []string{"localhost:1", "127.0.0.1", "[::1]:8080", "BOX.test.:80", "a.corp.test"} {
		v.with("Host", host).send("GET", "/sign-in", "").want(403, "http.auth.operator_token_file")
	}
	for _, host := range []string{"localhost.test", "acorp.test", "a.box.test"} {
		v.with("Host", host).send("GET", "/", "").want(403, host, "http.allowed_hosts")
	}
	v = newFixture(t, func(o *Options) { o.Config.HTTP.Auth.Proxy.Addresses = "localhost" }).visitor()
	v.proxied("viewer").send("GET", "/", "").want(403, "http.auth.proxy.addresses includes 192.0.2.1")
}
