package settings

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/text/secret"
)

func TestProperties_SecretsAreKnown(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"sasl.jaas.config", "sasl.password", "ssl.keystore.key", "ssl.key.password", "ssl.keystore.password",
		"ssl.truststore.password", "sasl.oauthbearer.token", "sasl.oauthbearer.client.credentials.client.secret", "sasl.passwrod"} {
		require.True(t, IsSecret(name), name)
	}
	require.False(t, IsSecret("client.id"))
	for _, p := range Properties() {
		if strings.Contains(p.Name, "password") || strings.HasSuffix(p.Name, ".secret") || strings.HasSuffix(p.Name, "passphrase") {
			require.True(t, p.Secret, p.Name)
		}
	}
}

// A password with special characters is read unchanged, and appears in no output even if the line around it is malformed.
func TestSecret_IsNeverShown(t *testing.T) {
	t.Parallel()
	const password = ` p#G>P@/%7x:"\; `
	escaped := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(password)
	good := []map[string]string{
		kafkatest.Properties("a:1", "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "SCRAM-SHA-512", "sasl.username", "app", "sasl.password", password),
		kafkatest.Properties("a:1", "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config",
			`org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="`+escaped+`";`),
	}
	for _, props := range good {
		cfg := parsed(t, props)
		require.Equal(t, password, cfg.sasl.password.Reveal())
		shown := ""
		for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d"} {
			shown += fmt.Sprintf(verb, cfg) + fmt.Sprintf(verb, cfg.sasl.password)
		}
		asJSON, err := json.Marshal(cfg)
		require.NoError(t, err)
		var log strings.Builder
		slog.New(slog.NewTextHandler(&log, nil)).Info("x", "config", cfg, "secret", cfg.sasl.password)
		for _, text := range []string{shown, string(asJSON), log.String()} {
			require.NotContains(t, text, "p#G>P")
		}
		require.NotContains(t, shown, fmt.Sprintf("%x", password))
	}
	for _, jaas := range []string{
		`PlainLoginModule required username="app" password="` + password, // The quote is never closed.
		`PlainLoginModule required password "` + escaped + `";`,
		`"` + escaped + `"`,
		`org.x.PlainLoginModule sometimes password="` + escaped + `";`,
		`org.x.OtherModule required username="app" password="` + escaped + `";`,
		escaped,
	} {
		_, problems, notices := Parse(kafkatest.Properties("a:1", "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.jaas.config", jaas))
		require.NotEmpty(t, problems, jaas)
		require.NotContains(t, reasons(problems)+fmt.Sprint(notices), "p#G>P")
	}
}

func TestSecret_EmptyShowsNothing(t *testing.T) {
	t.Parallel()
	require.Equal(t, "", fmt.Sprint(Secret{}))
	require.True(t, Secret{}.Empty())
	require.Equal(t, "", Secret{}.Reveal())
	s := secret.New("x")
	text, err := s.MarshalText()
	require.NoError(t, err)
	require.Equal(t, "********"+"********"+"********", fmt.Sprintf("%s%#v%s", s, s, text))
}
