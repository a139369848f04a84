package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func savedAs(t *testing.T, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func TestStatusCompletesTheRelaysRemediesOnce(t *testing.T) {
	t.Parallel()
	fields := map[string]any{}
	for _, name := range []string{"state", "database_trouble", "kafka_trouble", "source_trouble", "stalled"} {
		fields[name] = "failed: run postrider schema apply"
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(map[string]any{"relays": []any{fields}})
	}))
	defer server.Close()
	database := "database.url: sqlite:" + filepath.Join(t.TempDir(), "shop.db") + "\n"
	common := database + "relay.claim: single\nhttp.listen: " + server.Listener.Addr().String() + "\n"
	single := savedAs(t, "one.yaml", common)
	code, _, errOut := postrider(t, "schema", "apply", "-c", single)
	require.Zero(t, code, errOut)
	list := savedAs(t, "list.yaml", common+"outboxes: [{outbox: {name: a}}]\n")
	for file, want := range map[string]string{
		single: "run postrider --set log.level=warn schema apply",
		list:   "run postrider --set log.level=warn --outbox a schema apply",
	} {
		t.Run(filepath.Base(file), func(t *testing.T) {
			for _, format := range []string{"table", "json"} {
				// Unlike -c, --set does not show that a command is complete already.
				var out strings.Builder
				c := &cli{out: &out, errOut: io.Discard, environ: []string{"POSTRIDER_CONFIG=" + file}}
				root := newRoot(c)
				root.SetArgs([]string{"status", "-o", format, "--set", "log.level=warn"})
				c.execute(t.Context(), root)
				n := strings.Count(out.String(), "schema apply")
				assert.Positive(t, n, out.String())
				assert.Equal(t, n, strings.Count(out.String(), want), out.String())
			}
		})
	}
}

func TestJSONProblemsHaveCompleteRemedies(t *testing.T) {
	t.Parallel()
	c := &cli{config: configFlags{file: "p.yaml"}}
	require.Equal(t, []string{"tenant: table: is missing; run postrider -c p.yaml schema apply"},
		c.messages([]error{fmt.Errorf("tenant: %w", &diagnosis.Diagnosis{Thing: "table", Reason: "is missing", Fix: diagnosis.Say("run ").Run("postrider schema apply")})}))
}

func TestHiddenValueIsExplained(t *testing.T) {
	t.Parallel()
	url := "sqlite:" + filepath.Join(t.TempDir(), "looks@secret.db")
	const explained = "replace DATABASE_URL with"
	_, _, errOut := postrider(t, "schema", "status", "--database-url", url)
	assert.Regexp(t, "--database-url DATABASE_URL schema apply(?s:.*)\n  "+explained, errOut)
	_, _, errOut = postrider(t, "schema", "apply", "--only", "inbox", "--database-url", url)
	assert.NotContains(t, errOut, explained)
	_, _, errOut = postrider(t, "schema", "status", "--database-url", url)
	assert.Equal(t, 1, strings.Count(errOut, explained), errOut)
	postrider(t, "schema", "apply", "--database-url", url)
	_, out, errOut := postrider(t, "status", "--database-url", url, "--set", "http.listen=off")
	assert.Contains(t, out, "--database-url DATABASE_URL ")
	assert.Equal(t, 1, strings.Count(errOut, explained), errOut)
}

func TestKafkaCommandNamesThePropertiesFileIfJavaCanLogInWithIt(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t, kfake.EnableSASL(), kfake.Superuser("PLAIN", "app", "hunter2")).ListenAddrs()[0]
	const protocol = "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN\n"
	const jaas = `sasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required username="app" password="hunter2";`
	java := savedAs(t, "my client.properties", protocol+jaas)
	for _, tt := range []struct {
		want string
		args []string
	}{
		{"'" + java + "'", []string{"--set", "kafka_properties_file=" + java}},
		{"CLIENT_PROPERTIES_FILE", []string{"--set", "kafka_properties_file=" + savedAs(t, "half", protocol), "--set", "kafka." + jaas}},
		{"CLIENT_PROPERTIES_FILE", []string{"--set", "kafka_properties_file=" + savedAs(t, "librdkafka", protocol+"sasl.username=app\nsasl.password=hunter2")}},
	} {
		_, _, errOut := postrider(t, append([]string{"deadletters", "list", "--topic", "gone", "--bootstrap-servers", seed}, tt.args...)...)
		assert.Contains(t, errOut, "kafka-topics.sh --bootstrap-server "+seed+" --command-config "+tt.want+" --create ")
		assert.NotContains(t, errOut, "hunter2")
	}
}
