package run_test

import (
	"bytes"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const (
	slimService = "./testdata/slim"
	slimTags    = "postrider_slim,grpcnotrace"
)

func output(t *testing.T, program string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Env = append(os.Environ(), "GOFLAGS=-buildvcs=false") // The flags of dev/test make a smaller binary than users get.
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	require.NoError(t, err, stderr.String())
	return string(out)
}

// The list includes the relay's module, which is a dependency of a real service.
func TestSlim_LinksAtMost52Modules(t *testing.T) {
	t.Parallel()
	listed := output(t, "go", "list", "-deps", "-tags", slimTags, "-f", "{{with .Module}}{{.Path}}{{end}}", slimService)
	modules := slices.Compact(slices.Sorted(strings.FieldsSeq(listed)))
	for _, module := range modules {
		require.NotRegexp(t, "/aws/|sqlite|mysql|tidb", module)
	}
	require.LessOrEqual(t, len(modules), 52, strings.Join(modules, "\n"))
}

func TestSlim_Service(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	service := filepath.Join(t.TempDir(), "slim")
	output(t, "go", "build", "-tags", slimTags, "-o", service, slimService)

	t.Run("fits in 45 MiB", func(t *testing.T) {
		info, err := os.Stat(service)
		require.NoError(t, err)
		t.Log(info.Size(), "bytes")
		require.LessOrEqual(t, info.Size(), int64(45<<20))
	})
	for name, mode := range map[string][]string{
		"polling":  nil,
		"log-only": {"relay.source=tail", "relay.after_send=leave", "relay.snapshot=initial"},
	} {
		t.Run("relays an event by "+name, func(t *testing.T) {
			db, url := servers[0].database(t)
			r := newRig(t)
			r.kafka("")
			settings := append(mode, "database.url="+url, "kafka.bootstrap.servers="+r.cfg["kafka.bootstrap.servers"],
				"outbox.name=slim-"+strings.ToLower(rand.Text())) // slot names are unique across a server's databases
			require.Equal(t, "OrderCreated ORD-1\n/metrics 200\n/livez 200\n/ 404\n", output(t, service, settings...))
			r.until("the slot is released, so that the database can be dropped", func() bool {
				var active bool
				err := db.QueryRow("SELECT EXISTS (SELECT FROM pg_replication_slots WHERE database = current_database() AND active)").Scan(&active)
				return err == nil && !active
			})
		})
	}
	t.Run("rejects settings that need what was left out", func(t *testing.T) {
		nobody, jks := closedPort(t), tokenFile(t, "\xfe\xed\xfe\xed")
		for _, c := range []struct{ key, settings string }{
			{"database.url", "database.url=sqlite:shop.db"},
			{"database.url", "database.url=mysql://relay@" + nobody + "/shop"},
			{"database.url", "database.url=mariadb://relay@" + nobody + "/shop"},
			{"database.url", `outboxes=[{"outbox.name":"a"},{"outbox.name":"b","database.url":"sqlite:shop.db"}]`},
			{"http.auth.operator_token_file", "http.auth.operator_token_file=" + tokenFile(t, operatorToken)},
			{"http.auth.proxy.addresses", "http.auth.proxy.addresses=127.0.0.1"},
			{"sasl.mechanism", "kafka.security.protocol=SASL_SSL kafka.sasl.mechanism=AWS_MSK_IAM"},
			{"sasl.mechanism", "kafka.security.protocol=SASL_SSL kafka.sasl.mechanism=OAUTHBEARER " +
				"kafka.sasl.login.callback.handler.class=software.amazon.msk.auth.iam.IAMOAuthBearerLoginCallbackHandler"},
			{"ssl.truststore.location", "kafka.security.protocol=SSL kafka.ssl.truststore.location=" + jks},
			{"ssl.keystore.location", "kafka.security.protocol=SSL kafka.ssl.keystore.location=" + jks},
		} {
			settings := strings.Fields("database.url=postgres://relay@" + nobody + "/shop kafka.bootstrap.servers=" + nobody + " " + c.settings)
			out, err := exec.CommandContext(t.Context(), service, settings...).CombinedOutput()
			require.Error(t, err, c.settings)
			require.Regexp(t, "Embed: .*"+c.key+".*postrider_slim.*build without the tag", string(out))
		}
	})
}
