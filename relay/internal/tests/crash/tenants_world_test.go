//go:build unix

package crash

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/crashtest"
	"github.com/postrider/postrider/relay/internal/tests/testdb"
)

const (
	tenantsPerServer = 5
	tenantProcesses  = 3
	tenantLanes      = 6 // the default under outboxes
)

// tenant is one discovered outbox. Its world has no relays, because the tenants share them.
type tenant struct {
	*world
	name    string
	server  server
	traffic *traffic
}

// tenancy is a set of relay processes that all discover the same PostgreSQL schemas and MySQL databases.
type tenancy struct {
	tenants []*tenant
	relays  []*process
	proxies map[server][]*proxy // one for each relay
	killed  map[string]bool     // client IDs of killed processes, which stay group members until their sessions expire
}

// newTenancy starts the relays and the writers, and waits until every relay has lanes of every outbox.
func newTenancy(t *testing.T, seed uint64, writerPause time.Duration) *tenancy {
	t.Helper()
	postgresURL, mysqlURL, kafka := testdb.Required(t, postgres.variable), testdb.Required(t, mysqlServer.variable), testdb.Required(t, kafkaVariable)
	c := &tenancy{proxies: map[server][]*proxy{}, killed: map[string]bool{}}
	run := uniqueName()
	schemas := createDatabase(t, postgres.dialect, postgresURL, run)
	for i := range tenantsPerServer {
		name := fmt.Sprintf("%s_pg%d", run, i)
		c.addTenant(t, name, postgres, schemas.createSchema(t, name), kafka)
		name = fmt.Sprintf("%s_my%d", run, i)
		c.addTenant(t, name, mysqlServer, createDatabase(t, mysqlServer.dialect, mysqlURL, name), kafka)
	}
	const entry = `{discover: {%s: "%s_*"}, database: {url: %q}, outbox: {name: "shop-${tenant}"}, topic: "${tenant}.events"}`
	for i := range tenantProcesses {
		toPostgres, toMySQL := newProxy(t, databaseAddr(t, postgresURL), nil), newProxy(t, databaseAddr(t, mysqlURL), nil)
		c.proxies[postgres] = append(c.proxies[postgres], toPostgres)
		c.proxies[mysqlServer] = append(c.proxies[mysqlServer], toMySQL)
		toKafka := c.tenants[0].topics.way(t)
		toKafka.usual.Store(int64(chaosDistance))
		r := newProcess(t, fmt.Sprintf("relay-%d", i+1), nil, toKafka, fmt.Sprintf("POSTRIDER_OUTBOXES=[%s, %s]",
			fmt.Sprintf(entry, "schemas", run, schemas.url(t, toPostgres.Addr)),
			fmt.Sprintf(entry, "databases", run, c.on(mysqlServer)[0].db.url(t, toMySQL.Addr))))
		c.relays = append(c.relays, r)
		r.start(t)
	}
	for i, o := range c.tenants {
		o.traffic.pauseMillis = int(writerPause.Milliseconds())
		o.traffic.start(t, seed+uint64(i))
	}
	c.spreadOver(t, c.relays...)
	progress(t, c.tenants)
	return c
}

// addTenant gives every tenant the same keys and row IDs, so a statement that runs in the wrong database finds rows to damage.
func (c *tenancy) addTenant(t *testing.T, name string, s server, db *database, kafka string) {
	t.Helper()
	db.createTables(t)
	w := &world{db: db, outbox: "shop-" + name, topics: newTopics(t, kafka, 2, name+".events")}
	w.topics.forget(t, w.control())
	tr := newTraffic(t, db, "Order")
	tr.writers = 2 // two are enough to commit out of ID order
	c.tenants = append(c.tenants, &tenant{world: w, name: name, server: s, traffic: tr})
}

func (c *tenancy) on(s server) []*tenant {
	return slices.DeleteFunc(slices.Clone(c.tenants), func(o *tenant) bool { return o.server != s })
}

func (c *tenancy) without(r *process) []*process {
	return slices.DeleteFunc(slices.Clone(c.relays), func(p *process) bool { return p == r })
}

// spreadOver waits until these processes, and no others, have equal shares of the lanes of every outbox.
func (c *tenancy) spreadOver(t *testing.T, relays ...*process) {
	t.Helper()
	want := map[string]int{}
	for _, r := range relays {
		want[r.name] = tenantLanes / len(relays)
	}
	for _, o := range c.tenants {
		var s shares
		eventually(t, 90*time.Second, func() bool {
			s = o.shares(t)
			have := map[string]int{}
			for member, lanes := range s.lanes {
				if c.killed[member] {
					return false
				}
				have[c.processOf(member)] = lanes
			}
			return s.stable && len(s.lanes) == len(want) && maps.Equal(have, want)
		}, func() string { return fmt.Sprintf("outbox %s: %s, want %v", o.outbox, s, want) })
	}
}

// processOf returns the relay name in a group member's client ID.
func (c *tenancy) processOf(member string) string {
	for _, r := range c.relays {
		if strings.Contains(member, r.name) {
			return r.name
		}
	}
	return member
}

func (c *tenancy) kill(t *testing.T, r *process) {
	t.Helper()
	for _, o := range c.tenants {
		for member := range o.shares(t).lanes {
			if c.processOf(member) == r.name {
				c.killed[member] = true
			}
		}
	}
	r.kill()
}

// progress waits until each tenant has sent new events, and everything written before them.
func progress(t *testing.T, tenants []*tenant) {
	t.Helper()
	targets := make([]int, len(tenants))
	for i, o := range tenants {
		written, err := o.db.count(t.Context())
		require.NoError(t, err)
		targets[i] = written + 5
	}
	for i, o := range tenants {
		eventually(t, 60*time.Second, func() bool {
			var rows, unsent int
			err := o.db.QueryRowContext(t.Context(), o.db.sql(`SELECT count(*), count(CASE WHEN status <> 'SENT' THEN 1 END)
				FROM (SELECT status FROM outbox_events ORDER BY id LIMIT ?) oldest`), targets[i]).Scan(&rows, &unsent)
			return err == nil && rows == targets[i] && unsent == 0
		}, func() string {
			return fmt.Sprintf("tenant %s has not sent its first %d events: %s", o.name, targets[i], o.db.unsent(t))
		})
	}
}

// verify stops the writers and the relays, then compares each tenant's ledger, table and topic.
func (c *tenancy) verify(t *testing.T) {
	t.Helper()
	for _, o := range c.tenants {
		o.traffic.stop()
	}
	for _, o := range c.tenants {
		o.traffic.end()
		o.drained(t, 60*time.Second)
	}
	(&world{relays: c.relays, settings: settings{}.withDefaults()}).terminated(t)
	checkLogs(t, c.relays)

	histories := make([]crashtest.History, len(c.tenants))
	owners := map[string]string{} // by event ID
	for i, o := range c.tenants {
		h := &histories[i]
		h.Attempts, h.Records = o.traffic.attempts, o.topics.read(t)
		h.Ledger, h.Rows = o.db.read(t)
		for _, e := range h.Ledger {
			owners[e.EventID] = o.name
		}
	}
	var committed, rolledBack, aborted int
	for i, o := range c.tenants {
		foreign := map[string]int{}
		for _, r := range histories[i].Records {
			if owner, ok := owners[r.EventID]; ok && owner != o.name {
				foreign[owner]++
			}
		}
		assert.Empty(t, foreign, "the topic of %s has events of other tenants", o.name)
		report := crashtest.Check(histories[i], crashtest.Rules{Ordered: true})
		if len(report.Findings) > 0 {
			t.Errorf("tenant %s: %s", o.name, report)
		}
		committed += report.Committed
		rolledBack += report.RolledBack
		aborted += len(o.topics.everything(t)) - len(histories[i].Records)
	}
	t.Logf("%d events committed, %d rolled back, %d records in aborted Kafka transactions", committed, rolledBack, aborted)
	require.Positive(t, rolledBack, "no transaction was rolled back")
}
