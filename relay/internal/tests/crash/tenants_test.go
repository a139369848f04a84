//go:build unix

package crash

import (
	"math/rand/v2"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// These tests are not parallel: thirty relays' worth of transactions slow the shared broker past other tests' deadlines.

func TestTenants_ExactlyOnceAfterKillAndDatabaseOutage(t *testing.T) {
	_, seed := chaosOptions(t)
	c := newTenancy(t, seed, 3*time.Second) // light traffic leaves CPU for the packages that run beside it
	c.strike(t, "MySQL outage", func() { c.outage(t, mysqlServer, postgres) })
	c.strike(t, "SIGKILL, restart at once", func() { c.killAndRestart(t, c.relays[0]) })
	c.verify(t)
}

// POSTRIDER_CRASH=10m repeats the faults for that long.
func TestTenants_ExactlyOnceThroughEveryFault(t *testing.T) {
	fullUnless(t, false)
	duration, seed := chaosOptions(t)
	t.Logf("POSTRIDER_CRASH_SEED=%d", seed)
	c := newTenancy(t, seed, 300*time.Millisecond)
	rng := rand.New(rand.NewPCG(seed, 0))
	victim := func() *process { return c.relays[rng.IntN(len(c.relays))] }
	faults := []struct {
		name   string
		inject func()
	}{
		{"SIGKILL, restart at once", func() { c.killAndRestart(t, victim()) }},
		{"SIGKILL, restart after the takeover", func() { c.killUntilTakeover(t, victim()) }},
		{"SIGSTOP past the session timeout", func() { c.freezeUntilTakeover(t, victim()) }},
		{"SIGTERM deploy", func() { c.deploy(t) }},
		{"MySQL outage", func() { c.outage(t, mysqlServer, postgres) }},
		{"PostgreSQL outage", func() { c.outage(t, postgres, mysqlServer) }},
		{"MySQL connections cut during queries", func() { c.cutQueries(t, mysqlServer) }},
		{"PostgreSQL connections cut during queries", func() { c.cutQueries(t, postgres) }},
	}
	until := time.Now().Add(duration)
	for round := 0; round == 0 || time.Now().Before(until); round++ {
		for _, i := range rng.Perm(len(faults)) {
			c.strike(t, faults[i].name, faults[i].inject)
		}
	}
	c.verify(t)
}

// strike injects a fault, and waits until all processes share every outbox again and have caught up.
func (c *tenancy) strike(t *testing.T, name string, inject func()) {
	t.Helper()
	t.Log(name)
	began := time.Now()
	inject()
	c.spreadOver(t, c.relays...)
	progress(t, c.tenants)
	t.Logf("recovered after %s", time.Since(began).Round(100*time.Millisecond))
}

func (c *tenancy) killAndRestart(t *testing.T, r *process) {
	t.Helper()
	c.kill(t, r)
	r.start(t)
}

func (c *tenancy) killUntilTakeover(t *testing.T, r *process) {
	t.Helper()
	c.kill(t, r)
	c.spreadOver(t, c.without(r)...)
	progress(t, c.tenants)
	r.start(t)
}

// freezeUntilTakeover resumes a process whose in-flight events the others have already sent.
func (c *tenancy) freezeUntilTakeover(t *testing.T, r *process) {
	t.Helper()
	r.signal(syscall.SIGSTOP)
	c.spreadOver(t, c.without(r)...)
	progress(t, c.tenants)
	r.signal(syscall.SIGCONT)
}

func (c *tenancy) deploy(t *testing.T) {
	t.Helper()
	for _, r := range c.relays {
		code, _ := r.term(t, time.Minute)
		require.Zero(t, code, "%s after SIGTERM:\n%s", r.name, r.tail(10))
		r.start(t)
		c.spreadOver(t, c.relays...)
	}
}

// outage cuts every relay off from one server. The tenants of the other must not be held up.
func (c *tenancy) outage(t *testing.T, down, up server) {
	t.Helper()
	for _, p := range c.proxies[down] {
		p.Down()
		defer p.heal()
	}
	progress(t, c.on(up))
}

// cutQueries drops replies with their connections, so a relay cannot know whether an UPDATE or a USE took effect.
func (c *tenancy) cutQueries(t *testing.T, s server) {
	t.Helper()
	for range 10 {
		for _, p := range c.proxies[s] {
			p.cutReply.Store(true)
			eventually(t, 30*time.Second, func() bool { return !p.cutReply.Load() },
				func() string { return "a relay no longer queries " + s.name })
		}
	}
}
