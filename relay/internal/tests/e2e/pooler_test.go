package e2e

import (
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// usePooler sends the commands through PgBouncer in transaction mode.
func (r *rig) usePooler() {
	u, err := url.Parse(address(r.t, "pgbouncer"))
	require.NoError(r.t, err)
	u.Path = "/" + r.name
	r.set("database.url", u.String())
}

// runTwice makes each command meet whatever its first run left on the pooler's server connections.
func (r *rig) runTwice(commands ...string) {
	for _, command := range commands {
		for range 2 {
			require.NotContains(r.t, r.ok(strings.Fields(command)...), "SQLSTATE", command)
		}
	}
}

func TestPooler_SchemaAndInbox(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.usePooler()
	r.runTwice("schema apply", "schema status", "inbox prune --older-than 30d --group billing --topics "+r.briefTopic())
}

func TestPooler_RelayAndOperatorCommands(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.usePooler()
	r.runTwice("schema apply --partitioned")
	want := r.insert(10, 2)
	r.runTwice("run --until-drained", "status", "events list", "trace e1", "verify", "doctor", "plan --rate 10")
	require.Equal(t, want, r.published())
	r.set("retention.sent", "7d")
	r.runTwice("prune --yes")
	r.set("retention.mode", "partition")
	r.runTwice("prune --yes")
}

func TestPooler_MappedTable(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.usePooler()
	r.ownTable()
	r.set("outbox.columns.id", "event_id")
	r.set("outbox.order_by", "id")
	r.set("retention.sent", "7d")
	want := r.insert(10, 2)
	r.runTwice("schema apply", "run --until-drained", "status", "events list", "prune --yes")
	require.Equal(t, want, r.published())
}
