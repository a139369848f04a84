package config_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"golang.org/x/text/encoding/unicode"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
)

const clientProperties = `# Shared with the order service
bootstrap.servers=127.0.0.1\:1
security.protocol = SASL_SSL
sasl.mechanisms: PLAIN
sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \
    username='app' password='hunter2é';
ssl.endpoint.identification.algorithm=
ssl.key.password=
client.dns.lookup=use_all_dns_ips
connections.max.idle.ms=-1
session.timeout.ms=45000
group.id=orders
group.instance.id=orders-1
schema.registry.url=http://127.0.0.1:1
basic.auth.user.info=app:hunter2
shop.currency=hunter2
`

func loadProperties(t *testing.T, text, yaml string, environ ...string) (*config.Loaded, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "client.properties")
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return load(t, yaml, config.Options{
		Environ: append(environ, "POSTRIDER_KAFKA_PROPERTIES_FILE="+path),
		CheckKafka: func(properties map[string]string) error {
			_, problems, _ := settings.Parse(properties)
			var errs []error
			for _, p := range problems {
				errs = append(errs, &diagnosis.Diagnosis{Thing: "kafka." + p.Thing, Reason: p.Reason, Fix: p.Fix})
			}
			return errors.Join(errs...)
		},
	})
}

func TestPropertiesFile_LoadsAsEditorsSaveIt(t *testing.T) {
	t.Parallel()
	utf16, err := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(clientProperties)
	require.NoError(t, err)
	for _, text := range []string{
		clientProperties, utf16, "\ufeff" + strings.ReplaceAll(clientProperties, "\n", "\r\n"),
		clientProperties + "\n# caf\xe9\n", strings.ReplaceAll(clientProperties, "é", `\u00e9`),
	} {
		l, problems := loadProperties(t, text, "")
		require.Empty(t, problems)
		require.Equal(t, "127.0.0.1:1", l.Kafka["bootstrap.servers"].Reveal())
		require.Contains(t, l.Kafka["sasl.jaas.config"].Reveal(), "required username='app' password='hunter2é';")
		require.Contains(t, l.Kafka, "ssl.endpoint.identification.algorithm")
		require.NotContains(t, l.Kafka, "group.instance.id")
		require.NotContains(t, l.Kafka, "shop.currency")
		require.Contains(t, fmt.Sprint(l.Notices), "client.properties:16:1: shop.currency")
		require.NotContains(t, l.YAML(true)+fmt.Sprint(l.Notices), "hunter2")
	}
}

func TestPropertiesFile_OtherSourcesWin(t *testing.T) {
	t.Parallel()
	l, problems := loadProperties(t, "bootstrap.servers=a:1\nsasl.mechanisms=GSSAPI\nacks=1\nclient.id=${env:ID}",
		`kafka: {sasl.mechanism: PLAIN, acks: ""}`, "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=b:1", "ID=relay")
	require.Empty(t, problems)
	require.Equal(t, map[string]string{"bootstrap.servers": "b:1", "sasl.mechanism": "PLAIN", "client.id": "relay"}, l.Kafka.Reveal())
	require.False(t, l.Kafka.Reloadable())
}

func TestPropertiesFile_Problems(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"":                        "kafka_properties_file: the file is empty",
		`acks="all"`:              "remove the quotes",
		"\nacks=1":                "client.properties:2:1: kafka.acks: only all",
		"security.protocl=SSL":    "did you mean security.protocol?",
		"acks\u00a0=all":          "invisible",
		`password="hunter2";`:     "is outside sasl.jaas.config",
		`sasl.password=\uhunter2`: "escape is invalid",
		"client.id=${env:ID}":     `"ID" is unset`,
	} {
		_, problems := loadProperties(t, text, "")
		require.Contains(t, problems, want)
		require.NotContains(t, problems, "hunter2")
	}
}

func TestLoad_EmptyHostCheckVariableIsReported(t *testing.T) {
	t.Parallel()
	l, _ := load(t, "", config.Options{Environ: []string{"POSTRIDER_KAFKA_SSL_ENDPOINT_IDENTIFICATION_ALGORITHM="}})
	require.Contains(t, fmt.Sprint(l.Notices), "set it to none")
}

func TestProperties_RotatedPasswordReachesNewConnections(t *testing.T) {
	t.Parallel()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "new"))
	require.NoError(t, err)
	t.Cleanup(broker.Close)
	base := "bootstrap.servers=" + broker.ListenAddrs()[0] + "\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\nsasl.username=app\n"
	const provider = "config.providers=p\nconfig.providers.p.class=org.apache.kafka.common.config.provider."
	dir := t.TempDir()
	path := filepath.Join(dir, "secret")
	for name, c := range map[string]struct{ properties, variable, prefix string }{
		"properties file":    {properties: "sasl.password=old", prefix: base + "sasl.password="},
		"variable":           {variable: "POSTRIDER_KAFKA_SASL_PASSWORD_FILE=" + path},
		"file provider":      {properties: provider + "FileConfigProvider\nsasl.password=${p:" + path + ":pw}", prefix: "pw="},
		"directory provider": {properties: provider + "DirectoryConfigProvider\nsasl.password=${p:" + dir + ":secret}"},
	} {
		require.NoError(t, os.WriteFile(path, []byte(c.prefix+"old\n"), 0o600))
		l, problems := loadProperties(t, base+c.properties, "", c.variable)
		require.Empty(t, problems, name)
		require.True(t, l.Kafka.Reloadable(), name)
		rotated := path
		if name == "properties file" {
			rotated = l.KafkaPropertiesFile
		}
		access := cluster.New(l.Kafka, nil, nil)
		_, _, err := access.Settings()
		require.NoError(t, err)
		for _, content := range []string{c.prefix + "new\n", c.prefix, ""} { // half-written files change nothing
			require.NoError(t, os.WriteFile(rotated, []byte(content), 0o600))
			client, err := access.Client()
			require.NoError(t, err)
			t.Cleanup(client.Close)
			require.NoError(t, client.Ping(t.Context()), "%s: %q", name, content)
		}
	}
}

func TestPropertiesFile_NamesAValueThatIsNotUTF8(t *testing.T) {
	t.Parallel()
	_, problems := loadProperties(t, strings.ReplaceAll(clientProperties, "é", "\xe9"), "")
	require.Contains(t, problems, "kafka.sasl.jaas.config: is not UTF-8 text")
	require.NotContains(t, problems, "hunter2")
}
