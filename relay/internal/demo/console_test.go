package demo

import (
	"encoding/json"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/ops"
)

func init() { ops.MinTimeLimit = 2 * time.Minute }

func TestConsole_RetryAndReplayKeepTheVerdict(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	d, err := start(ctx, Options{Poison: true, Listen: "127.0.0.1:0", Dir: t.TempDir(), settle: time.Minute})
	require.NoError(t, err)
	defer d.close()
	jar, err := cookiejar.New(nil)
	require.NoError(t, err)
	send := func(method, address string, form url.Values) []byte {
		r, err := http.NewRequestWithContext(ctx, method, address, strings.NewReader(form.Encode()))
		require.NoError(t, err)
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		resp, err := (&http.Client{Jar: jar}).Do(r)
		require.NoError(t, err)
		defer func() { _ = resp.Body.Close() }()
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, http.StatusOK, resp.StatusCode, "%s", body)
		return body
	}
	base, _, _ := strings.Cut(d.ConsoleURL(), "/sign-in")
	csrf := regexp.MustCompile(`name="csrf" value="(\w+)"`).FindSubmatch(send("GET", d.ConsoleURL(), nil))
	require.NotNil(t, csrf)
	dead := await(ctx, t, d, func(s *Snapshot) bool { return s.DeadEvent != nil })
	require.Contains(t, frame(&dead, 80, 24, "")[1].render(80, false), d.ConsoleURL())
	act := func(action, more string) {
		var plan struct{ Plan string }
		require.NoError(t, json.Unmarshal(send("GET", base+"/api/v1/actions/"+action+"?id="+dead.DeadEvent.ID+more, nil), &plan))
		send("POST", base+"/jobs", url.Values{"csrf": {string(csrf[1])}, "plan": {plan.Plan}, "reason": {"test"}})
		await(ctx, t, d, func(*Snapshot) bool {
			return strings.Contains(string(send("GET", base+"/api/v1/jobs/"+plan.Plan, nil)), `"completed"`)
		})
		await(ctx, t, d, func(s *Snapshot) bool { return s.Sent == 2 && s.Delivered == 2 })
	}
	act("retry", "&to_topic="+topicName)
	act("replay", "")
	require.Contains(t, string(send("GET", base+"/api/v1/audit", nil)), `"actor":"demo"`)

	s, err := d.settleUp(ctx)
	require.NoError(t, err)
	require.False(t, s.Broken(), "%+v", s)
	require.Positive(t, s.DuplicatesSkipped)
}

func TestConsole_BusyPortNamesTheFlag(t *testing.T) {
	t.Parallel()
	busy := httptest.NewServer(http.NotFoundHandler())
	defer busy.Close()
	_, err := Run(t.Context(), Options{Listen: busy.Listener.Addr().String(), Dir: t.TempDir()}, nil)
	require.ErrorContains(t, err, "--listen")
}
