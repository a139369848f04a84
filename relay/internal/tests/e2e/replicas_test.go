package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// startStandby starts a relay beside one that has all lanes, and returns when the group has settled with it.
func (r *rig) startStandby(name string) *process {
	r.t.Helper()
	r.set("relay.name", name)
	p := r.start("run")
	p.awaitMetric(`outbox_rebalances_total [1-9]\d*`)
	p.awaitMetric("outbox_lanes_owned 0")
	p.awaitSourceState("standby")
	p.awaitLog("standing by")
	return p
}

// publishMore writes events, waits until they are sent, and adds them to want.
func (r *rig) publishMore(want map[string][]string, n int) {
	r.t.Helper()
	for key, ids := range r.insert(n, 50) {
		want[key] = append(want[key], ids...)
	}
	r.awaitCount("status = 'SENT'", r.written)
}

func TestReplicas_AStandbyNeitherPollsNorTailsUntilItTakesOver(t *testing.T) {
	eachTailedDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.set("relay.session_timeout", "6s")
		active := r.start("run")
		active.awaitSourceState("tailing")
		standby := r.startStandby("second")
		want := map[string][]string{}
		r.publishMore(want, 500)
		status, _ := standby.get("/readyz")
		require.Equal(t, http.StatusOK, status)
		require.NotRegexp(t, "lanes assigned|tailing the log", standby.stderr.String())
		require.NotContains(t, active.stderr.String(), "lanes released")
		require.Regexp(t, `relays +2 +\S+ 16 lanes; on standby: second\n`, r.ok("status"))
		require.Regexp(t, `"standbys": \[\s*\{\s*"relay": "second",\s*"host": "127.0.0.1"`, r.ok("status", "-o", "json"))

		for key, ids := range r.insert(2000, 50) {
			want[key] = append(want[key], ids...)
		}
		active.Kill()
		standby.awaitSourceState("tailing")
		r.publishMore(want, 100)
		require.Equal(t, want, r.published())
	})
}

func TestReplicas_AStandbyTakesOverFromARelayThatHasLostItsDatabase(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("a file has no connection to lose")
		}
		r.ownTable()
		r.set("relay.session_timeout", "6s")
		r.set("relay.lanes", "1") // There are then more relays than lanes.
		proxy := r.proxyDatabase()
		active := r.start("run")
		active.awaitMetric("outbox_lanes_owned 1")
		r.set("database.url", r.url)
		standby := r.startStandby("second")
		require.Eventually(t, func() bool {
			_, page := standby.get("/")
			return strings.Contains(page, "<dt>Standby</dt><dd>1</dd>")
		}, time.Minute, 100*time.Millisecond)
		want := map[string][]string{}
		r.publishMore(want, 200)
		require.NotContains(t, active.stderr.String(), "lanes released", "a new address moves no lanes")

		proxy.Down()
		r.publishMore(want, 200)
		standby.awaitMetric("outbox_lanes_owned 1")
		standby.awaitSourceState("polling")
		proxy.Up()
		require.Zero(t, standby.stop())
		r.publishMore(want, 200)
		require.Equal(t, want, r.published())
	})
}

func TestReplicas_AStandbyHelpsWithALastingBacklog(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.set("relay.batch", "1") // Together with a slow mark, this limits each relay but not the database.
	r.exec(`CREATE FUNCTION slow() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN PERFORM pg_sleep(0.02); RETURN NEW; END';
		CREATE TRIGGER slow BEFORE UPDATE ON outbox_events FOR EACH ROW EXECUTE FUNCTION slow()`)
	first := r.start("run")
	first.awaitMetric("outbox_lanes_owned 16")
	second := r.startStandby("second")
	want := r.insert(4000, 500)
	second.awaitMetric("outbox_lanes_owned 8")
	second.awaitMetric(`outbox_publish_success_total [1-9]\d*`)
	r.exec("DROP TRIGGER slow ON outbox_events")
	r.awaitCount("status = 'SENT'", r.written)
	require.Equal(t, want, r.published())
}

func TestReplicas_ManyOutboxesAreSpreadOverTheRelays(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	const outboxes = 24 // All on one relay by chance is one case in eight million.
	r.discoverTenants()
	for i := range outboxes {
		r.addTenant(fmt.Sprint(i))
	}
	r.ok("schema", "apply")
	owned := func(p *process) (n int) {
		_, body := p.get("/metrics")
		for line := range strings.Lines(body) {
			if strings.HasPrefix(line, "outbox_lanes_owned{") && strings.HasSuffix(line, " 6\n") {
				n++
			}
		}
		return n
	}
	first := r.start("run")
	r.await("the first relay has all outboxes", func() bool { return owned(first) == outboxes })
	r.set("relay.name", "second")
	second := r.start("run")
	r.await("each outbox is on one of the two", func() bool {
		a, b := owned(first), owned(second)
		return a > 0 && b > 0 && a+b == outboxes
	})
}
