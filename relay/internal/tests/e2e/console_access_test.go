package e2e

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const ottosToken = "0123456789abcdef-otto"

func (r *rig) addOperator() {
	r.set("http.auth.operator_token_file", deployTempFile(r.t, "tokens", "otto: "+ottosToken))
}

// asOperator sends a request with the token of addOperator and checks the status.
func (p *process) asOperator(method, path, body string, want int) string {
	t := p.r.t
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), method, "http://"+p.awaitLog(`"http":"(.+?)"`)[1]+path, strings.NewReader(body))
	require.NoError(t, err)
	req.Header = http.Header{"Authorization": {"Bearer " + ottosToken}, "Content-Type": {"application/json"}}
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	require.Equal(t, want, resp.StatusCode, "%s", text)
	return string(text)
}

// replayAsOperator replays an event through the API and waits for its audit entry.
func (p *process) replayAsOperator(id string) {
	var plan struct{ Plan string }
	require.NoError(p.r.t, json.Unmarshal([]byte(p.asOperator("GET", "/api/v1/actions/replay?id="+id, "", 200)), &plan))
	p.asOperator("POST", "/api/v1/jobs", `{"plan": "`+plan.Plan+`", "reason": "test"}`, 202)
	p.r.await("the audit entry", func() bool {
		return strings.Contains(p.asOperator("GET", "/api/v1/audit", "", 200), `"outcome":"completed"`)
	})
	require.Contains(p.r.t, p.r.ok("events", "audit"), "otto")
}

// hangUpAddress is a server that closes every connection.
func hangUpAddress(t *testing.T) string {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ReadTimeout = 1
	s.Start()
	t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

func TestConsole_IsServedWhileWaitingAndLeavesExistingRoutesOpen(t *testing.T) {
	t.Parallel()
	r := newRig(t, onSQLite)
	r.ownTable()
	r.insert(1, 1)
	r.addOperator()
	r.set("http.path_prefix", "box/")
	r.set("kafka.bootstrap.servers", hangUpAddress(t))
	p := r.start("run")
	p.awaitLog("waiting for Kafka")
	for path, want := range map[string]int{"/metrics": 200, "/livez": 200, "/readyz": 200, "/api/v1/status": 200, "/box/api/v1/events": 401} {
		status, _ := p.get(path)
		require.Equal(t, want, status, path)
	}
	p.asOperator("POST", "/metrics", "", 405)
	p.asOperator("GET", "/box", "", 200)
	require.Contains(t, p.asOperator("GET", "/events", "", 404), "must keep this prefix")
	require.Zero(t, p.stop())

	r.set("database.url", "postgres://relay:db-secret@"+hangUpAddress(t)+"/shop?sslmode=disable")
	p = r.start("run")
	require.NotContains(t, p.asOperator("GET", "/box/", "", 200)+p.asOperator("GET", "/box/events", "", 503), "db-secret")
	require.Zero(t, p.stop())

	r.set("http.auth.viewer_token_file", "missing")
	for _, command := range [][]string{{"run"}, {"config", "validate"}} {
		stdout, stderr, code := r.run(command...)
		require.NotZero(t, code)
		require.Contains(t, stdout+stderr, "http.auth.viewer_token_file")
	}
}

func TestConsole_ActsFromAStandby(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(1, 1)
		r.set("relay.claim", "single")
		status, _ := r.start("run").get("/api/v1/events")
		require.Equal(t, 403, status, "without http.auth")
		r.awaitCount("status = 'SENT'", 1)
		r.addOperator()
		standby := r.start("run")
		standby.awaitLog("standby")
		standby.replayAsOperator("e1")
		r.await("the replayed record", func() bool { return len(r.records()) == 2 })
	})
}
