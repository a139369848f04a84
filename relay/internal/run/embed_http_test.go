package run_test

import (
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/app"
)

func embedWith(t *testing.T, settings map[string]string) (*rig, *app.Embedded) {
	r := newRig(t)
	r.kafka("")
	delete(r.cfg, "http.listen")
	maps.Copy(r.cfg, settings)
	e, err := app.Embed(app.EmbedOptions{Settings: r.cfg, Logger: r.opts.Logger})
	require.NoError(t, err)
	return r, e
}

func runUntilReady(r *rig, e *app.Embedded) (stop func()) {
	stop = runEmbedded(r.T, e)
	r.until("the relay is ready", func() bool { return e.Ready() == nil })
	return stop
}

func mounted(pattern string, h http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.Handle(pattern, h)
	return mux
}

// ask sends a request from the loopback address, which must earn it nothing. headers are names and values.
func ask(h http.Handler, method, path string, headers ...string) *httptest.ResponseRecorder {
	req := httptest.NewRequest(method, path, nil)
	req.Host, req.RemoteAddr = "localhost", "127.0.0.1:1234"
	for i := 0; i < len(headers); i += 2 {
		if req.Header.Set(headers[i], headers[i+1]); headers[i] == "Host" {
			req.Host = headers[i+1]
		}
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, req)
	return w
}

func tokenFile(t *testing.T, token string) string {
	path := filepath.Join(t.TempDir(), "token")
	require.NoError(t, os.WriteFile(path, []byte(token), 0o600))
	return path
}

const (
	viewerToken   = "4f9c2b7e1a6d48c3b5e07d91"
	operatorToken = "a81d5c3f97b24e60c4f8d2b6"
	outboxList    = "[{outbox.name: shop}, {outbox: {name: broken, table: missing}}]"
)

func oneAndMany(t *testing.T, test func(t *testing.T, settings map[string]string)) {
	for name, settings := range map[string]map[string]string{"one outbox": {}, "a list": {"outboxes": outboxList}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, settings)
		})
	}
}

func TestEmbed_IsReadyOnlyWhileItRuns(t *testing.T) {
	t.Parallel()
	oneAndMany(t, func(t *testing.T, settings map[string]string) {
		r, e := embedWith(t, settings)
		for range 2 {
			require.ErrorContains(t, e.Ready(), "not running")
			runUntilReady(r, e)()
		}
		require.ErrorContains(t, e.Ready(), "not running")
	})
}

func TestEmbed_ReadyGivesTheReasonOfReadyz(t *testing.T) {
	t.Parallel()
	oneAndMany(t, func(t *testing.T, settings map[string]string) {
		settings["database.url"] = "postgres://relay@" + closedPort(t) + "/shop"
		settings["http.listen"] = "127.0.0.1:0"
		r, e := embedWith(t, settings)
		runEmbedded(t, e)
		r.until("both report the refused connection", func() bool {
			code, body := r.get("/readyz")
			err := e.Ready()
			return code == http.StatusServiceUnavailable && strings.Contains(body, "refused") &&
				err != nil && err.Error()+"\n" == strings.ReplaceAll(body, "[-]", "")
		})
	})
}

func TestEmbed_HandlerServesEachRunBelowThePrefix(t *testing.T) {
	t.Parallel()
	oneAndMany(t, func(t *testing.T, settings map[string]string) {
		settings["http.path_prefix"] = "/postrider/"
		r, e := embedWith(t, settings)
		h := mounted("/postrider/", e.Handler())
		requireAll := func(code int) {
			for _, path := range []string{"/", "/metrics", "/livez", "/healthz", "/readyz", "/api/v1/status"} {
				require.Equal(t, code, ask(h, "GET", "/postrider"+path).Code, path)
			}
		}
		for range 2 {
			requireAll(http.StatusServiceUnavailable)
			stop := runUntilReady(r, e)
			requireAll(http.StatusOK)
			require.Contains(t, ask(h, "GET", "/postrider/").Body.String(), `href="/postrider/static/`)
			require.Equal(t, http.StatusMethodNotAllowed, ask(h, "POST", "/postrider/readyz").Code)
			require.Equal(t, http.StatusOK, ask(mounted("/readyz", e.Handler()), "GET", "/readyz").Code)
			stop()
		}
		requireAll(http.StatusServiceUnavailable)
	})
}

func TestEmbed_HandlerAskedForDuringRunHasAllMetrics(t *testing.T) {
	t.Parallel()
	oneAndMany(t, func(t *testing.T, settings map[string]string) {
		r, e := embedWith(t, settings)
		runUntilReady(r, e)
		h := e.Handler()
		require.Equal(t, http.StatusOK, ask(h, "GET", "/").Code)
		for _, name := range []string{"outbox_kafka_up", "outbox_table_size_bytes"} {
			r.until(name+" is measured", func() bool {
				for line := range strings.Lines(ask(h, "GET", "/metrics").Body.String()) {
					if strings.HasPrefix(line, name) && !strings.HasSuffix(line, " 0\n") {
						return true
					}
				}
				return false
			})
		}
	})
}

func TestEmbed_HandlerWithoutAuthShowsOnlyTotals(t *testing.T) {
	t.Parallel()
	r, e := embedWith(t, map[string]string{"http.allowed_hosts": "shop.example.com"})
	h := e.Handler()
	runUntilReady(r, e)
	require.Equal(t, http.StatusForbidden, ask(h, "GET", "/api/v1/events").Code)
	require.Equal(t, http.StatusForbidden, ask(h, "POST", "/api/v1/jobs").Code)
	require.Equal(t, http.StatusOK, ask(h, "GET", "/", "Host", "shop.example.com").Code)
	for _, host := range []string{"other.example.com", "off"} {
		require.Equal(t, http.StatusForbidden, ask(h, "GET", "/", "Host", host).Code, host)
	}
}

func TestEmbed_HandlerEnforcesRoles(t *testing.T) {
	t.Parallel()
	r, e := embedWith(t, map[string]string{"http.path_prefix": "/postrider",
		"http.auth.viewer_token_file": tokenFile(t, viewerToken), "http.auth.operator_token_file": tokenFile(t, operatorToken)})
	h := mounted("/postrider/", e.Handler())
	runUntilReady(r, e)
	as := func(token, method, path string, headers ...string) int {
		return ask(h, method, "/postrider/api/v1"+path, append(headers, "Authorization", "Bearer "+token)...).Code
	}
	require.Equal(t, http.StatusUnauthorized, ask(h, "GET", "/postrider/api/v1/events").Code)
	require.Equal(t, http.StatusUnauthorized, as("wrong", "GET", "/events"))
	require.Equal(t, http.StatusOK, as(viewerToken, "GET", "/events"))
	require.Equal(t, http.StatusForbidden, as(viewerToken, "POST", "/jobs"))
	require.Equal(t, http.StatusBadRequest, as(operatorToken, "POST", "/jobs"), "admitted, but names no action")
	require.Equal(t, http.StatusForbidden, as(operatorToken, "POST", "/jobs", "Origin", "https://other.example.com"))

	// Unlike the listener, a service may terminate TLS itself.
	signIn := httptest.NewRequest("POST", "https://localhost/postrider/sign-in", strings.NewReader(url.Values{"token": {viewerToken}}.Encode()))
	signIn.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	w := httptest.NewRecorder()
	h.ServeHTTP(w, signIn)
	require.Regexp(t, "Path=/postrider;.*Secure", w.Header().Get("Set-Cookie"))
}

func TestEmbed_UnusableTokenFileMattersOnlyToTheHandler(t *testing.T) {
	t.Parallel()
	missing := filepath.Join(t.TempDir(), "missing.token")
	r, e := embedWith(t, map[string]string{"http.auth.operator_token_file": missing})
	stop := runUntilReady(r, e)
	for range 2 {
		w := ask(e.Handler(), "GET", "/")
		require.Equal(t, http.StatusServiceUnavailable, w.Code)
		require.NotContains(t, w.Body.String(), missing)
	}
	require.Len(t, r.lines("cannot start the console"), 1)
	require.NoError(t, e.Ready())
	stop()
	require.ErrorContains(t, e.Run(t.Context()), "http.auth.operator_token_file")
}

func TestEmbed_HandlerExplainsAWrongMount(t *testing.T) {
	t.Parallel()
	for _, prefix := range []string{"", "/postrider"} {
		t.Run(fmt.Sprintf("prefix %q", prefix), func(t *testing.T) {
			t.Parallel()
			r, e := embedWith(t, map[string]string{"http.path_prefix": prefix})
			h := e.Handler()
			runUntilReady(r, e)
			for _, pattern := range []string{"/", prefix + "/", "GET localhost" + prefix + "/{path...}", prefix + "/{$}"} {
				require.Equal(t, http.StatusOK, ask(mounted(pattern, h), "GET", prefix+"/").Code, pattern)
			}
			require.Equal(t, http.StatusForbidden, ask(mounted(prefix+"/api/v1/", h), "GET", prefix+"/api/v1/events").Code)
			const warning = "the relay's handler is not mounted at http.path_prefix"
			require.Empty(t, r.lines(warning))
			for path, wrong := range map[string]http.Handler{
				"/ops/":        mounted("/ops/", h),
				"/ops/metrics": mounted("/ops/", h),
				"/postrider/":  mounted("/postrider/", http.StripPrefix("/postrider", h)),
			} {
				w := ask(wrong, "GET", path)
				require.Equal(t, http.StatusNotFound, w.Code, path)
				require.Contains(t, w.Body.String(), "set http.path_prefix", path)
			}
			require.Len(t, r.lines(warning), 1)
		})
	}
}
