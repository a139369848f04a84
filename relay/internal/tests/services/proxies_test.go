package services

import (
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestContract_HoldsBehindProxies(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for _, language := range []string{"go", "python", "async", "django", "spring"} {
		for name, use := range map[string]func(*world){"Pgpool": (*world).splitReads, "PgBouncer": (*world).rotateSessions} {
			t.Run(language+"/"+name, func(t *testing.T) {
				t.Parallel()
				w := newWorld(t, language, "postgres")
				use(w)
				w.keepsOrderAndPace()
			})
		}
	}
}

// splitReads sends reads to a standby that is a second behind. The relay goes to the primary.
func (w *world) splitReads() {
	w.ownInstance()
	proxy := w.hostOf(w.startOwn("pgpool"))
	w.server = w.startOwn("postgres-a")
	w.setUp()
	standby := w.startOwn("postgres-b")
	w.output(exec.Command("psql", "-X", standby, "-c", "ALTER SYSTEM SET recovery_min_apply_delay = '1s'", "-c", "SELECT pg_reload_conf()"))
	w.proxy = proxy
	w.await("the standby to have the tables", func() bool {
		out, _ := exec.Command("psql", "-XAt", w.proxiedURL().String(), "-c", "SELECT current_setting('transaction_read_only'), count(*) FROM ledger").Output()
		return string(out) == "on|0\n"
	})
}

// rotateSessions gives each transaction another of the pooler's sessions, as a busy pool does.
func (w *world) rotateSessions() {
	w.useOwnServer()
	w.proxy, w.pooled = w.hostOf(w.startOwn("pgbouncer")), true
	w.setUp()
	console := w.proxiedURL()
	console.Path = "/pgbouncer"
	w.output(exec.Command("psql", "-X", console.String(), "-c", "SET server_round_robin = 1", "-c", "SET min_pool_size = 8"))
}

func (w *world) keepsOrderAndPace() {
	replica := w.start(next)
	var parked []event
	var dead []string
	for range 3 {
		first := w.failing("permanent", w.alone("ItemUpdated"))[0]
		e := w.write(first, w.event("ItemUpdated", first.key), w.event("ItemUpdated", first.key))
		parked, dead = append(parked, e...), append(dead, e[0].id+" permanent", e[1].id+" behind", e[2].id+" behind")
	}
	w.throughout(severalRounds, func() { w.load(partitions) })
	w.settle(dead...)
	w.heal()
	w.replayAll()
	w.expect(parked...)
	w.settle(dead...)
	require.NotRegexp(w.t, "was restored|prepared statement", replica.log())
}
