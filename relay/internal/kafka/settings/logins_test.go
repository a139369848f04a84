package settings

import (
	"maps"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestLogins_AreSharedOnlyWhileTheCredentialsAreEqual(t *testing.T) {
	var logins Logins
	open := func(properties map[string]string) *Config {
		parsed, problems, _ := Parse(properties)
		require.Empty(t, problems)
		return new(parsed.WithReload(func() (map[string]string, error) { return properties, nil }, &logins, nil))
	}
	first := map[string]string{"bootstrap.servers": "a:9092", "security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN",
		"sasl.username": "relay", "sasl.password": "old"}
	second := maps.Clone(first)
	second["bootstrap.servers"] = "b:9092"
	a, b := open(first), open(second)
	require.Same(t, a.credentials(), b.credentials())
	require.Equal(t, []string{"b:9092"}, b.Seeds)

	first["sasl.password"] = "new"
	require.Equal(t, "new", a.credentials().sasl.password.Reveal())
	require.Equal(t, "old", b.credentials().sasl.password.Reveal())
	second["sasl.password"] = "new"
	require.Same(t, a.credentials(), b.credentials())
}
