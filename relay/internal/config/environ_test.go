package config_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/unicode"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/db/dburl"
)

func secretFile(t *testing.T, content string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "secret")
	require.NoError(t, os.WriteFile(name, []byte(content), 0o600))
	return name
}

func TestLoad_EnvironProblems(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string]string{
		"POSTRIDER_RELAY_BACTH=5":                               "POSTRIDER_RELAY_BACTH: unknown variable; did you mean POSTRIDER_RELAY_BATCH?",
		"POSTRIDER_RELY_BATCH=5":                                "POSTRIDER_RELY_BATCH: unknown variable; did you mean POSTRIDER_RELAY_BATCH?",
		"POSTRIDER_HTTP_PORT=9090":                              "POSTRIDER_HTTP_PORT: unknown variable; `postrider config init --annotated` lists the keys; variable names are POSTRIDER_ plus the key in upper case with underscores",
		"POSTRIDER_PROTECT_RULE=x":                              "POSTRIDER_PROTECT_RULE: unknown variable; did you mean POSTRIDER_PROTECT_RULES?",
		"POSTRIDER_RELAY_BATCH=x":                               `POSTRIDER_RELAY_BATCH: relay.batch: "x" is not a whole number; use a value such as 3000`,
		"POSTRIDER_RELAY=fast":                                  "POSTRIDER_RELAY: relay: must be a mapping of keys, not a single value",
		"POSTRIDER_RELAY={batch: [}":                            "POSTRIDER_RELAY: relay: is not valid YAML: could not find '{' character corresponding to '}'; quote a value that begins with a special character or contains \": \" or \" #\"",
		"POSTRIDER_RELAY={bacth: 1}":                            "POSTRIDER_RELAY: relay.bacth: unknown key; did you mean relay.batch?",
		"POSTRIDER_ROUTES=[{topic: 'a b'}]":                     `POSTRIDER_ROUTES: routes[0].topic: topic "a b" contains ' '; Kafka allows only letters, digits, '.', '_' and '-'`,
		"POSTRIDER_RELAY_BATCH_FILE=/x":                         "POSTRIDER_RELAY_BATCH_FILE: relay.batch: only secrets are read from files; set POSTRIDER_RELAY_BATCH",
		"POSTRIDER_DATABASE_URL_FILE=/none/such":                "POSTRIDER_DATABASE_URL_FILE: database.url: the file does not exist",
		"POSTRIDER_KAFKA_SASL_JAAS_CONFIG_FILE=" + os.TempDir(): "POSTRIDER_KAFKA_SASL_JAAS_CONFIG_FILE: kafka.sasl.jaas.config: the file cannot be read",
		"POSTRIDER_KAFKA=localhost:9092":                        "POSTRIDER_KAFKA: kafka: must be a mapping of Java property names, not a single value",
	} {
		_, got := load(t, "", config.Options{Environ: []string{variable}})
		require.Equal(t, want, got, variable)
	}
}

func TestLoad_SuggestsANumberThatTheKeyAccepts(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"RELAY_MIN_ACTIVE", "RELAY_LANES", "RELAY_FLOWS", "RELAY_BATCH", "RELAY_RETRY_MAX_ATTEMPTS", "RETENTION_BATCH"} {
		_, problem := load(t, "", config.Options{Environ: []string{"POSTRIDER_" + name + "=two"}})
		_, example, found := strings.Cut(problem, "use a value such as ")
		require.True(t, found, problem)
		_, problem = load(t, "", config.Options{Environ: []string{"POSTRIDER_" + name + "=" + example}})
		require.Empty(t, problem)
	}
}

// TestLoad_EnvironForeign holds that variables which Kubernetes makes up for a Service of our name,
// and those of tests, are none of the configuration's.
func TestLoad_EnvironForeign(t *testing.T) {
	t.Parallel()
	l, problems := load(t, "", config.Options{Environ: []string{
		"POSTRIDER_SERVICE_HOST=10.0.0.1", "POSTRIDER_SERVICE_PORT=8080", "POSTRIDER_SERVICE_PORT_HTTP=8080",
		"POSTRIDER_PORT=tcp://10.0.0.1:8080", "POSTRIDER_PORT_8080_TCP=tcp://10.0.0.1:8080",
		"POSTRIDER_PORT_8080_TCP_PROTO=tcp", "POSTRIDER_PORT_8080_TCP_PORT=8080", "POSTRIDER_PORT_8080_TCP_ADDR=10.0.0.1",
		"POSTRIDER_KAFKA_SERVICE_HOST=10.0.0.2", "POSTRIDER_KAFKA_PORT=tcp://10.0.0.2:9092", "POSTRIDER_KAFKA_PORT_9092_TCP_ADDR=10.0.0.2",
		"POSTRIDER_RELAY_SERVICE_PORT_METRICS=8080", "POSTRIDER_HTTP_PORT=tcp://10.0.0.3:80",
		"POSTRIDER_TEST_POSTGRES=postgres://x", "POSTRIDER_DEV_DIR=/x", "POSTRIDER_CONFIG=/etc/x", "OTHER_RELAY_BATCH=5",
		"POSTRIDER_RELAY_BATCH=",
	}})
	require.Empty(t, problems)
	require.Equal(t, config.Default(), l.Config)
	require.Empty(t, l.Notices)

	l, problems = load(t, "", config.Options{Environ: []string{"POSTRIDER_SOMETHING_ELSE=1"}})
	require.Empty(t, problems)
	require.Equal(t, []string{"POSTRIDER_SOMETHING_ELSE: not a setting, ignored"}, l.Notices)
}

func TestLoad_EnvironKafka(t *testing.T) {
	t.Parallel()
	l, problems := load(t, "kafka: {client.id: file, acks: all}\n", config.Options{Environ: []string{
		"POSTRIDER_KAFKA_CLIENT_ID=variable", "POSTRIDER_KAFKA_BOOTSTRAP_SERVERS=a:1,b:2",
		"POSTRIDER_KAFKA={linger.ms: 5}", "POSTRIDER_KAFKA_SASL_JAAS_CONFIG_FILE=" + secretFile(t, "a b;\n"),
	}})
	require.Empty(t, problems)
	require.Equal(t, map[string]string{
		"client.id": "variable", "acks": "all", "bootstrap.servers": "a:1,b:2", "linger.ms": "5", "sasl.jaas.config": "a b;",
	}, l.Kafka.Reveal())
}

func TestLoad_SecretFiles(t *testing.T) {
	t.Parallel()
	for content, want := range map[string]string{
		"pw": "pw", "pw\n": "pw", "pw\r\n": "pw", " pw \n\n": " pw \n", "p\x00w": "p\x00w",
	} {
		l, problems := load(t, "database: {url: 'postgres://u@h/db'}\n", config.Options{
			Environ: []string{"POSTRIDER_DATABASE_PASSWORD_FILE=" + secretFile(t, content)}})
		require.Empty(t, problems)
		require.Equal(t, want, l.Database.Password.Reveal())
		require.Equal(t, "POSTRIDER_DATABASE_PASSWORD_FILE", l.Origin("database.password").String())
		l, problems = load(t, "database: {url: 'postgres://u@h/db'}\n", config.Options{Environ: []string{"POSTRIDER_DATABASE_PASSWORD=" + content}})
		require.Empty(t, problems)
		require.Equal(t, want, l.Database.Password.Reveal(), "a variable may come from a file too")
	}
	l, problems := load(t, "database:\n  url: |\n    postgres://u@h/db\n  password: |\n    pw\n", config.Options{})
	require.Empty(t, problems)
	require.Equal(t, "postgres://u:pw@h/db", l.DatabaseURL())
	for content, reason := range map[string]string{
		"":                           "is empty",
		"\n":                         "is empty",
		strings.Repeat("x", 300<<10): "is larger than 256 KiB",
	} {
		_, got := load(t, "", config.Options{Environ: []string{"POSTRIDER_DATABASE_URL_FILE=" + secretFile(t, content)}, Require: []string{"database.url"}})
		require.Contains(t, got, "POSTRIDER_DATABASE_URL_FILE: database.url: the file "+reason)
	}
	_, got := load(t, "", config.Options{Environ: []string{"POSTRIDER_DATABASE_URL_FILE=/x", "POSTRIDER_DATABASE_URL=postgres://h"}})
	require.Equal(t, "POSTRIDER_DATABASE_URL_FILE: database.url: conflicts with POSTRIDER_DATABASE_URL; set one of them", got)
	_, got = load(t, "", config.Options{Environ: []string{"POSTRIDER_KAFKA_SASL_PASSWORD_FILE=/x", "POSTRIDER_KAFKA_SASL_PASSWORD=y"}})
	require.Equal(t, "POSTRIDER_KAFKA_SASL_PASSWORD_FILE: kafka.sasl.password: conflicts with POSTRIDER_KAFKA_SASL_PASSWORD; set one of them", got)
}

func TestSecretFiles_LoadAsEditorsSaveThem(t *testing.T) {
	t.Parallel()
	const password, url = "pässword", "postgres://app@db/shop"
	for name, e := range map[string]encoding.Encoding{
		"UTF-8": unicode.UTF8, "UTF-8 with a mark": unicode.UTF8BOM,
		"UTF-16LE": unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), "UTF-16BE": unicode.UTF16(unicode.BigEndian, unicode.UseBOM),
	} {
		file := func(line string) string {
			text, err := e.NewEncoder().String(line + "\r\n")
			require.NoError(t, err)
			return secretFile(t, text)
		}
		l, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_DATABASE_URL_FILE=" + file(url), "POSTRIDER_DATABASE_PASSWORD_FILE=" + file(password)}})
		require.Empty(t, problems, name)
		require.Equal(t, password, l.Database.Password.Reveal(), name)
		require.Equal(t, "postgres://app:p%C3%A4ssword@db/shop", dburl.Refresh(l.StoreURL()), "%s: each connection reads the files again", name)
	}
	_, problems := load(t, "", config.Options{Environ: []string{"POSTRIDER_DATABASE_PASSWORD_FILE=" + secretFile(t, "p\xe4ssword")}})
	require.Equal(t, "POSTRIDER_DATABASE_PASSWORD_FILE: database.password: the file is not UTF-8 text; save it as UTF-8", problems)
}
