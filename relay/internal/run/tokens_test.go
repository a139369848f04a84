package run_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/app"
)

func TestOAuth_OneTokenServesEveryOutboxAndConsoleOfAnAccount(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	issued := map[string]int{}
	provider := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		account, _, _ := r.BasicAuth()
		issued[account]++
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprintf(w, `{"access_token": %q, "token_type": "bearer", "expires_in": 3600}`, account)
	}))
	defer provider.Close()

	r, tenant, other := newRig(t), newRig(t), newRig(t)
	broker := r.kafka("")
	for _, key := range []kmsg.Key{kmsg.SASLHandshake, kmsg.SASLAuthenticate} { // The fake broker has no OAuth, so it accepts any token.
		broker.ControlKey(key.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			broker.KeepControl()
			return req.ResponseKind(), nil, true
		})
	}
	for name, value := range map[string]string{
		"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "OAUTHBEARER", "sasl.oauthbearer.token.endpoint.url": provider.URL,
		"sasl.oauthbearer.client.id": "relay", "sasl.oauthbearer.client.secret": "s3cret",
	} {
		r.cfg["kafka."+name] = value
	}
	r.cfg["http.auth.viewer_token_file"] = tokenFile(t, viewerToken)
	r.cfg["outboxes"] = fmt.Sprintf(`[{outbox.name: shop},
		{outbox.name: tenant, database.url: %q, relay.claim: single, kafka: {client.id: tenant}},
		{outbox.name: other, database.url: %q, kafka: {sasl.oauthbearer.client.id: other}}]`, tenant.url, other.url)
	e, err := app.Embed(app.EmbedOptions{Settings: r.cfg, Logger: r.opts.Logger})
	require.NoError(t, err)
	stop := runUntilReady(r, e)
	for name, outbox := range map[string]*rig{"shop": r, "tenant": tenant, "other": other} {
		outbox.write(1)
		r.until("the event of "+name, func() bool { return outbox.count("SENT") == 1 })
		r.until("the doctor's report on "+name, func() bool {
			overview := ask(e.Handler(), http.MethodGet, "/outboxes/"+name+"/api/v1/overview", "Authorization", "Bearer "+viewerToken)
			return strings.Contains(overview.Body.String(), `"findings"`)
		})
	}
	stop()
	mu.Lock()
	defer mu.Unlock()
	require.Equal(t, map[string]int{"relay": 1, "other": 1}, issued)
}
