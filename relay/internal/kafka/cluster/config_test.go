package cluster_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func FuzzParse(f *testing.F) {
	f.Add("bootstrap.servers", "a:1")
	f.Add("sasl.jaas.config", `x required a="b`)
	f.Add("ssl.enabled.protocols", "TLSv1.3,")
	f.Fuzz(func(t *testing.T, name, value string) {
		if strings.HasSuffix(name, "location") || strings.HasSuffix(name, "url") {
			return // These would read arbitrary files.
		}
		properties := map[string]string{name: value, "bootstrap.servers": "a:1"}
		if cluster.Check(properties) != nil {
			return
		}
		cfg := clustertest.Access(t, properties)
		s, err := cfg.Flow(conn.Options{}, nil, 0)
		if err != nil {
			t.Fatalf("%s=%q is accepted and gives no client: %v", name, value, err)
		}
		_ = s.Close(t.Context())
	})
}

// fmt does not call the methods of a value in an unexported field.
func TestConfig_ShowsNoSecret(t *testing.T) {
	t.Parallel()
	const password = "p#G>P"
	cfg, _, _ := clustertest.Access(t, kafkatest.Properties("a:1", "security.protocol", "SASL_PLAINTEXT", "sasl.mechanism", "PLAIN", "sasl.username", "app", "sasl.password", password)).Settings()
	shown, err := json.Marshal(cfg)
	require.NoError(t, err)
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%q", "%x", "%d"} {
		shown = fmt.Appendf(shown, verb, cfg)
	}
	require.NotContains(t, string(shown), "p#G")
	require.NotContains(t, string(shown), fmt.Sprintf("%x", password))
	var log kafkatest.Log
	log.Logger().Info("x", "config", cfg)
	require.False(t, log.Has(password))
}
