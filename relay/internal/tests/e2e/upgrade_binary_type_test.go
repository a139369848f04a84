package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSetup_UUIDNamesABinaryType(t *testing.T) {
	const uuid = "0198c0de-0000-7000-8000-0000000000ff"
	check := func(t *testing.T, r *rig) {
		column, value := "BINARY(16)", "x'"+strings.ReplaceAll(uuid, "-", "")+"'"
		if r.isPostgres() {
			column, value = "bytea", `'\x`+value[2:]
		}
		r.legacyTable("id SERIAL, " + legacyEvent + ", status VARCHAR(16) DEFAULT 'NEW', " +
			"aggregate_type " + column + ", event_type " + column)
		r.set("outbox.order_by", "event_id")
		r.set("topic", r.name+"-default")
		r.set("relay.unknown_topic_grace", "0s")
		r.set("routes", "[{match: {aggregate_type: "+uuid+", event_type: "+uuid+"}, topic: "+r.name+"}]")
		r.set("protect.rules", "[{event_type: "+uuid+", mask: [card]}]")
		r.set("catalog.dir", filepath.Dir(deployTempFile(t, uuid+".json", `{"required": ["card"]}`)))
		r.ok("schema", "apply")
		for _, event := range []string{`'e1', '{"card": "hunter2"}'`, `'e2', '{}'`} {
			r.exec("INSERT INTO outbox_events (event_id, payload, aggregate_type, event_type) " +
				"VALUES (" + event + ", " + value + ", " + value + ")")
		}
		stdout, stderr, _ := r.run("run", "--dry-run")
		require.NotContains(t, stdout+stderr, "check the spelling")
		r.drainLog()
		require.Equal(t, map[string][]string{"k": {"e1"}}, r.published())
		require.NotContains(t, string(r.records()[0].Value), "hunter2")
		require.NotContains(t, r.ok("events", "show", "e1", "--payload"), "hunter2")
		require.Equal(t, []string{"e2"}, r.listedIDs("DEAD"))
	}
	asInLastRelease(t, []string{onMySQL, onMariaDB}, onMySQL, check)

	var current *release
	current.on(t, []string{onPostgres, onSQLite}, "", check)
	t.Run("log-only", func(t *testing.T) {
		current.on(t, []string{onPostgres, onMySQL}, "", func(t *testing.T, r *rig) {
			r.useLogOnly()
			check(t, r)
		})
	})
}
