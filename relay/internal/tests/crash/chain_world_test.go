//go:build unix

package crash

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// The parts of a chain.
const (
	chainProducers = 2
	chainRelays    = 3
	chainConsumers = 6
)

// chain is a world with producers before its relays and consumers behind them. The consumers have a database of their
// own on the same server.
type chain struct {
	*world
	producers, consumers []*process
	group                string
	own                  *topics   // of the group: dead letters, retry topics, replay
	effects              *database // the consumers'
}

func newChain(t testing.TB, s server) *chain {
	t.Helper()
	set := settings{
		prune: true,
		claim: event.ClaimLanes, delivery: exactlyOnce, relays: chainRelays, batch: 20, partitions: 3, shutdownTimeout: 5 * time.Second,
		env: []string{"POSTRIDER_RELAY_RETRY_MAX_ATTEMPTS=2"}, // an outage that counted as an attempt would soon be seen (case P08)
	}
	c := &chain{world: sharedWorld(t, s, set)}
	c.group = c.outbox + "-readers"
	c.own = newTopics(t, c.topics.addr, 2, c.group+".dead", c.group+".retry.1", c.group+".retry.2", c.group+".replay")
	t.Cleanup(func() { // who was killed a moment ago is still a member: then the brokers forget the group later
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		_, _ = c.topics.admin.DeleteGroup(ctx, c.group)
	})
	c.effects = newDatabase(t, s.dialect, c.db.server)
	for _, d := range []*database{c.db, c.effects} {
		_, err := d.Exec(balancesTable)
		require.NoError(t, err)
		for i := range chainKeys {
			_, err := d.Exec(d.sql("INSERT INTO balances (k, balance) VALUES (?, 0)"), chainKey(i))
			require.NoError(t, err)
			_, err = d.Exec(d.sql("INSERT INTO counters (k, n) VALUES (?, 0)"), chainKey(i))
			require.NoError(t, err)
		}
	}
	_, err := c.effects.Exec(effectsTable(s.dialect))
	require.NoError(t, err)
	for i := range chainProducers {
		c.producers = append(c.producers, c.newPart(t, fmt.Sprintf("producer-%d", i+1), "producer", c.db))
	}
	for i := range chainConsumers {
		name := fmt.Sprintf("consumer-%d", i+1)
		p := c.newPart(t, name, "consumer", c.effects)
		batch, instance := 1, ""
		if i%2 == 1 {
			batch = 8
		}
		if i%3 == 2 { // these are static members
			instance = name
		}
		p.env = append(p.env, fmt.Sprintf("%s=%d", batchVariable, batch), instanceVariable+"="+instance)
		c.consumers = append(c.consumers, p)
	}
	return c
}

// newPart prepares a producer or a consumer, with ways of its own to its servers.
func (c *chain) newPart(t testing.TB, name, part string, d *database) *process {
	t.Helper()
	toDB := newProxy(t, databaseAddr(t, d.server), nil)
	p := newProcess(t, name, toDB, c.topics.way(t), "POSTRIDER_DATABASE_URL="+d.url(t, toDB.Addr),
		partVariable+"="+part, dialectVariable+"="+string(d.dialect), groupVariable+"="+c.group,
		typesVariable+"="+strings.Join(c.types, ","))
	var err error
	p.binary, err = os.Executable()
	require.NoError(t, err)
	p.args = nil
	return p
}

// parts are all processes.
func (c *chain) parts() []*process { return slices.Concat(c.producers, c.relays, c.consumers) }

// start starts what does not run.
func (c *chain) start(t testing.TB) {
	t.Helper()
	for _, p := range c.parts() {
		if !p.alive() {
			p.start(t)
		}
	}
}

// working waits until the first events have taken effect.
func (c *chain) working(t testing.TB) {
	t.Helper()
	eventually(t, 60*time.Second, func() bool { return c.count(t, "SELECT COUNT(*) FROM effects") > 0 },
		func() string { return "nothing takes effect:\n" + c.consumers[0].tail(10) })
}

func (c *chain) count(t testing.TB, query string) (n int) {
	t.Helper()
	require.NoError(t, c.effects.QueryRowContext(t.Context(), query).Scan(&n))
	return n
}

// heal opens every way and wakes what was frozen.
func (c *chain) heal() {
	for _, p := range c.parts() {
		p.db.heal()
		p.kafka.heal()
		if p.alive() {
			p.signal(syscall.SIGCONT)
		}
	}
}

// revive holds that nothing ended by itself, and starts what was struck last.
func (c *chain) revive(t testing.TB) {
	t.Helper()
	for _, p := range slices.Concat(c.relays, c.consumers) {
		if !p.alive() {
			t.Errorf("%s ended by itself with %s:\n%s", p.name, p.run.Load().Cmd.ProcessState, p.tail(10))
			p.start(t)
		}
	}
}

// stop ends a part in order. One that was started a moment ago may not listen to signals yet: it ends as any other
// process would.
func (c *chain) stop(t testing.TB, p *process) {
	t.Helper()
	code, _ := p.term(t, 30*time.Second)
	if unborn := code == -1 && len(p.lines(false)) == 0; code != 0 && !unborn {
		t.Errorf("%s ended with %d after SIGTERM:\n%s", p.name, code, p.tail(10))
	}
}
