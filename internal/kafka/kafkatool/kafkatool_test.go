package kafkatool

import (
	"crypto/tls"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func TestCreateCommand_AsksForClientPropertiesOnASecuredConnection(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		option  kgo.Opt
		secured bool
	}{
		"plaintext": {kgo.ClientID("points"), false},
		"TLS":       {kgo.DialTLSConfig(new(tls.Config)), true},
		"SASL":      {kgo.SASL(plain.Auth{User: "app", Pass: "hunter2"}.AsMechanism()), true},
	} {
		client, err := kgo.NewClient(kgo.SeedBrokers("127.0.0.1:1"), kgo.DisableClientMetrics(), c.option)
		if err != nil {
			t.Fatal(err)
		}
		command := CreateTopic(client, "orders")
		client.Close()
		if strings.Contains(command, " --command-config CLIENT_PROPERTIES_FILE ") != c.secured || strings.Contains(command, "hunter2") {
			t.Errorf("%s: %s", name, command)
		}
	}
}
