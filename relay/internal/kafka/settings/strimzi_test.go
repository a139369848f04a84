package settings

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func strimzi(options string) map[string]string {
	return kafkatest.Properties("a:1", "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "OAUTHBEARER",
		"sasl.login.callback.handler.class", "io.strimzi.kafka.oauth.client.JaasClientOauthLoginCallbackHandler",
		"sasl.jaas.config", "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule required "+options+";")
}

func TestStrimzi_Logins(t *testing.T) {
	t.Parallel()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		id, secret, _ := r.BasicAuth()
		fmt.Fprintf(w, `{"access_token": "%s/%s/%s/%s/%s"}`, r.FormValue("grant_type"), id, secret, r.FormValue("scope"), r.FormValue("audience"))
	}))
	ca := kafkatest.NewAuthority(t)
	server.TLS = ca.Server(t, x509.Certificate{})
	server.StartTLS()
	t.Cleanup(server.Close)
	grant := fmt.Sprintf(`oauth.token.endpoint.uri=%q oauth.client.id="app" oauth.client.secret="s" oauth.scope="kafka" oauth.audience="shop"
		oauth.ssl.truststore.location=%q oauth.ssl.truststore.type="PEM" oauth.username.claim="name"`, server.URL, kafkatest.File(t, "ca.pem", kafkatest.CertPEM(ca.Cert)))
	for options, want := range map[string]string{
		grant: "Bearer client_credentials/app/s/kafka/shop\x01",
		`oauth.access.token="abc" oauth.sasl.extension.pool="p1"`:                          "Bearer abc\x01pool=p1\x01",
		fmt.Sprintf("oauth.access.token.location=%q", kafkatest.File(t, "token", "def\n")): "Bearer def\x01",
	} {
		first, err := login(t, parsed(t, strimzi(options)))
		require.NoError(t, err)
		require.Contains(t, first, want)
	}
}

func TestStrimzi_Problems(t *testing.T) {
	t.Parallel()
	const client = `oauth.token.endpoint.uri="http://127.0.0.1:1" oauth.client.id="app" `
	for options, want := range map[string]string{
		`oauth.client.secret="hunter2"`: "has no oauth.token.endpoint.uri",
		client:                          "needs oauth.client.id and oauth.client.secret",
		client + `oauth.client.secret="hunter2" oauth.refresh.token="hunter2"`: "oauth.refresh.token is not supported",
		client + `oauth.password.grant.password="hunter2"`:                     "oauth.password.grant is not supported",
		client + `oauth.client.assertion.location="/token"`:                    "oauth.client.assertion is not supported",
	} {
		_, problems, _ := Parse(strimzi(options))
		require.Len(t, problems, 1)
		require.Contains(t, reasons(problems), want)
		require.NotContains(t, reasons(problems), "hunter2")
	}
}
