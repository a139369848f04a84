package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event/preflight"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestDoctorStatesWhatAConfigurationNeedsOfKafka(t *testing.T) {
	t.Parallel()
	first, second := newDesk(t), newDesk(t)
	_, out, _ := first.do(t, "doctor", "--set", "http.listen=off")
	require.Contains(t, out, "1 outbox needs 16 compacted partitions on "+first.kafka)

	dir := t.TempDir()
	doctor := func(args ...string) string {
		var stdout, stderr bytes.Buffer
		run(t.Context(), append(args, "-c", filepath.Join(dir, "postrider.yaml")), strings.NewReader(""), &stdout, &stderr)
		require.Empty(t, stderr.String())
		return stdout.String()
	}
	for _, tenant := range []string{"tenant_a.db", "tenant_b.db"} {
		_, err := first.db.ExecContext(t.Context(), "VACUUM INTO ?", filepath.Join(dir, tenant))
		require.NoError(t, err)
	}
	kafkatest.CreateTopic(t, first.kafka, "older.postrider", 16, map[string]string{"cleanup.policy": "compact"})
	require.NoError(t, os.WriteFile(filepath.Join(dir, "postrider.yaml"), fmt.Appendf(nil, `
http.listen: "off"
kafka: {bootstrap.servers: %q}
outboxes:
  - {outbox.name: older, database.url: %q}
  - {outbox.name: elsewhere, database.url: %q, kafka: {bootstrap.servers: %q}}
  - {outbox.name: "${tenant}", database.url: %q, discover.databases: "tenant_*"}
`, first.kafka, first.url, second.url, second.kafka, "sqlite:"+filepath.Join(dir, "tenant_a.db")), 0o600))

	out = doctor("doctor")
	require.Contains(t, out, "3 outboxes need 28 compacted partitions on "+first.kafka)
	require.Contains(t, out, "1 outbox needs 6 compacted partitions on "+second.kafka)
	out = doctor("doctor", "-o", "json")
	var report struct {
		Shared preflight.Report `json:"shared"`
	}
	require.NoError(t, json.Unmarshal([]byte(out), &report))
	require.Len(t, report.Shared.Notes, 2)
	require.Equal(t, 2, strings.Count(out, "kafka.capacity"))
}
