package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// listOutboxes sets the outboxes list, from entries in YAML's flow style.
func (r *rig) listOutboxes(entries ...string) { r.set("outboxes", "["+strings.Join(entries, ", ")+"]") }

// entry returns the rig's outbox as an entry of a list, with further keys.
func (r *rig) entry(more ...string) string {
	return fmt.Sprintf("{outbox.name: %s, topic: %[1]s, database.url: %q, %s}", r.name, r.url, strings.Join(more, ", "))
}

// discoverTenants sets a list that finds the rig's tenants. Each has the outbox name and the topic of its own name.
func (r *rig) discoverTenants() {
	kind := "databases"
	if r.isPostgres() {
		kind = "schemas"
	}
	r.listOutboxes(fmt.Sprintf(`{discover.%s: "%s_*", outbox.name: "${tenant}", topic: "${tenant}", record.headers.add: [{name: tenant, value: "${tenant}"}]}`, kind, r.name))
}

// addTenant creates an empty schema, database or file, and a topic. The result is for writing and reading its events.
func (r *rig) addTenant(suffix string) (tenant *rig, drop func()) {
	tenant = new(*r)
	tenant.name = r.name + "_" + suffix
	r.createTopic(tenant.name, 2, nil)
	switch {
	case r.server == onSQLite:
		file := filepath.Join(r.dir, tenant.name)
		require.NoError(r.t, os.WriteFile(file, nil, 0o600))
		tenant.db = testdb.Open(r.t, "sqlite:"+file)
		return tenant, func() { require.NoError(r.t, os.Rename(file, filepath.Join(r.dir, "gone"+suffix))) }
	case r.isPostgres():
		tenant.table = tenant.name + ".outbox_events"
		r.exec("CREATE SCHEMA " + tenant.name)
		return tenant, func() { r.exec("DROP SCHEMA " + tenant.name + " CASCADE") }
	}
	tenant.table = tenant.name + ".outbox_events"
	r.exec("CREATE DATABASE " + tenant.name)
	drop = func() { r.exec("DROP DATABASE IF EXISTS " + tenant.name) }
	r.t.Cleanup(drop)
	return tenant, drop
}

func (r *rig) awaitTopic(want map[string][]string) {
	r.t.Helper()
	r.awaitCount("status <> 'SENT'", 0)
	require.Equal(r.t, want, r.published())
}

type listedOutboxes struct {
	Outboxes []struct{ Name, Health string }
	Problems []string
}

func (r *rig) listed(text string) (list listedOutboxes) {
	r.t.Helper()
	require.NoError(r.t, json.Unmarshal([]byte(text), &list), text)
	return list
}

func TestOutboxes_TenantsComeAndGoWithoutARestart(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		r.discoverTenants()
		first, _ := r.addTenant("a")
		leaving, drop := r.addTenant("b")
		r.ownTable()
		inFirst, inLeaving := first.insert(30, 3), leaving.insert(7, 2)
		p := r.start("run")
		first.awaitTopic(inFirst)
		leaving.awaitTopic(inLeaving)
		require.Equal(t, first.name, header(first.records()[0], "tenant"))

		drop()
		late, _ := r.addTenant("c")
		r.ownTable()
		late.awaitTopic(late.insert(5, 1))
		p.awaitLog(`outbox retired.*"outbox":"` + leaving.name)
		_, metrics := p.get("/metrics")
		require.Contains(t, metrics, fmt.Sprintf(`outbox_publish_success_total{outbox=%q} 30`, first.name))
		require.NotContains(t, metrics, leaving.name)
		require.Equal(t, inLeaving, leaving.published(), "retiring deletes nothing")

		idHistory(inFirst).add(first.insert(3, 3))
		first.awaitTopic(inFirst)
		require.Zero(t, p.stop())
		require.Len(t, r.listed(r.ok("status", "-o", "json")).Outboxes, 2)
		require.Contains(t, r.ok("status"), "no relay owns its lanes")
	})
}

func TestOutboxes_ABrokenOutboxDoesNotStopTheOthers(t *testing.T) {
	t.Parallel()
	r, poisoned := newRig(t, onPostgres), newRig(t, onMySQL)
	r.ownTable()
	poisoned.ownTable()
	poisoned.limitRecords("20000")
	poisoned.insertOversized("k0")
	r.addOperator()
	r.listOutboxes(r.entry(), poisoned.entry(), "{outbox: {name: wrong, table: missing}}",
		fmt.Sprintf("{outbox.name: unreachable, database.url: 'postgres://relay@%s/shop?sslmode=disable'}", hangUpAddress(t)))
	p := r.start("run")
	r.awaitTopic(r.insert(20, 2))
	poisoned.awaitCount("status = 'DEAD'", 1)
	p.awaitMetric(`outbox_failures_total{outbox="wrong"} [1-9]\d*`)
	code, checks := p.get("/readyz?verbose")
	require.Equal(t, 200, code)
	require.Contains(t, checks, "[-]unreachable database")

	want := []struct{ Name, Health string }{{"unreachable", "down"}, {"wrong", "down"}, {poisoned.name, "failing"}, {r.name, "ok"}}
	stdout, stderr, code := r.run("status", "-o", "json")
	require.Equal(t, want, r.listed(stdout).Outboxes)
	require.Equal(t, 6, code)
	require.Contains(t, stderr, "outbox wrong: ")
	require.Equal(t, want, r.listed(p.asOperator("GET", "/api/v1/outboxes", "", 200)).Outboxes)
	stdout, _, _ = r.run("doctor", "-o", "json")
	diagnoses := r.listed(stdout).Outboxes
	require.Equal(t, []string{"unreachable", r.name}, []string{diagnoses[0].Name, diagnoses[3].Name})

	below := "/outboxes/" + poisoned.name
	require.Contains(t, p.asOperator("GET", "/", "", 200), `href="`+below+`/"`)
	require.Contains(t, p.asOperator("GET", below+"/events?status=DEAD", "", 200), below+"/event?id=e1")
	require.Contains(t, p.asOperator("GET", "/api/v1/events", "", 404), "/outboxes/NAME")
	require.Contains(t, p.asOperator("GET", "/outboxes/none/api/v1/events", "", 404), `"error"`)
	for _, path := range []string{"/api/v1/outboxes", below + "/api/v1/events", "/outboxes/none/api/v1/events"} {
		code, _ := p.get(path)
		require.Equal(t, 401, code, path)
	}

	_, stderr, code = r.run("events", "discard", "e1", "--yes", "--reason", "test")
	require.Equal(t, 2, code)
	require.Contains(t, stderr, "--outbox: is required")
	for _, repair := range [][]string{{"discard", "e1"}, {"retry", "--status", "DEAD", "--to-topic", r.name}} {
		_, stderr, code = r.run(slices.Concat([]string{"events"}, repair, []string{"--all-outboxes", "--yes", "--reason", "test"})...)
		require.Equal(t, 2, code)
		require.Contains(t, stderr, "use --outbox NAME")
	}
	require.Equal(t, 1, poisoned.count("status = 'DEAD'"))
	stdout, stderr, _ = r.run("trace", "e20", "--all-outboxes")
	require.Contains(t, stdout, "SENT")
	require.NotContains(t, stderr, "event e20", "one outbox has it")
	_, stderr, _ = r.run("prune", "--dry-run", "--all-outboxes")
	require.Contains(t, stderr, poisoned.name)
	require.Contains(t, stderr, r.name, "it goes on after an error")
	var plan struct{ Plan, Command string }
	require.NoError(t, json.Unmarshal([]byte(p.asOperator("GET", below+"/api/v1/actions/discard?id=e1", "", 200)), &plan))
	require.Contains(t, plan.Command, "--outbox "+poisoned.name)
	job := `{"plan": "` + plan.Plan + `", "reason": "test"}`
	require.NotContains(t, p.asOperator("POST", "/outboxes/"+r.name+"/api/v1/jobs", job, 409), `"state"`, "a plan belongs to one outbox")
	p.asOperator("POST", below+"/api/v1/jobs", job, 202)
	r.await("the audit entry", func() bool { return strings.Contains(r.ok("events", "audit", "--outbox", poisoned.name), "otto") })
	stdout, stderr, _ = r.run("events", "list", "--all-outboxes", "--limit", "1", "-o", "json")
	require.Len(t, r.listed(stdout).Outboxes, 4)
	require.Contains(t, stderr, r.name+": showing the first 1", "a hint says which outbox it is about")
	require.Zero(t, p.stop())
}

func TestOutboxes_UnknownRowsAreUnhealthyAndSuggestedCommandsRunAsPrinted(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	r.insert(2, 2)
	r.exec("UPDATE outbox_events SET status = 'READY' WHERE id = 1")
	r.addOperator()
	r.listOutboxes(r.entry(), "{outbox: {name: wrong, table: missing}}")
	p := r.start("run")
	r.await("the list to report the row", func() bool {
		return slices.Contains(r.listed(p.asOperator("GET", "/api/v1/outboxes", "", 200)).Outboxes, struct{ Name, Health string }{r.name, "failing"})
	})
	r.await("the console's doctor", func() bool {
		return strings.Contains(p.asOperator("GET", "/outboxes/"+r.name+"/api/v1/overview", "", 200), "postrider --outbox "+r.name+" events list")
	})
	p.awaitLog(`"fix":"run postrider --outbox ` + r.name + ` events list`)
	suggested := regexp.MustCompile(`postrider (.*events list.*UNKNOWN)`)
	for _, command := range []string{"status", "status --outbox " + r.name, "doctor", "doctor --outbox " + r.name} {
		stdout, _, _ := r.run(strings.Fields(command)...)
		m := suggested.FindStringSubmatch(stdout)
		require.NotNil(t, m, "%s:\n%s", command, stdout)
		require.Contains(t, r.ok(strings.Fields(m[1])...), "READY", command)
	}
	_, stderr, _ := r.run("events", "show", "none", "--outbox", r.name)
	require.Contains(t, stderr, "postrider --outbox "+r.name+" events list")
	require.Zero(t, p.stop())
}

func TestOutboxes_LockedTablesDoNotStarveTheOthers(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("SQLite files share no connections")
		}
		r.discoverTenants()
		var locked []*rig
		var tables []string
		for i := range 12 { // more than the pool has connections
			tenant, _ := r.addTenant(fmt.Sprint(i))
			locked, tables = append(locked, tenant), append(tables, tenant.table)
		}
		free, _ := r.addTenant("free")
		r.ownTable()
		p := r.start("run")
		for _, tenant := range locked {
			tenant.awaitTopic(tenant.insert(1, 1))
		}
		session, err := testdb.Open(t, r.url).Conn(t.Context())
		require.NoError(t, err)
		defer session.Close()
		lock, unlock := "LOCK TABLES "+strings.Join(tables, " WRITE, ")+" WRITE", "UNLOCK TABLES"
		if r.isPostgres() {
			lock, unlock = "BEGIN; LOCK TABLE "+strings.Join(tables, ", "), "ROLLBACK"
		}
		_, err = session.ExecContext(t.Context(), lock)
		require.NoError(t, err)
		for _, tenant := range locked {
			p.awaitLog(`cannot read events.*"outbox":"` + tenant.name + `"`)
		}
		sent := idHistory{}
		for range 10 {
			sent.add(free.insert(10, 2))
			free.awaitTopic(sent)
		}
		require.NotRegexp(t, `"WARN".*"outbox":"`+free.name, p.stderr.String())
		_, err = session.ExecContext(t.Context(), unlock)
		require.NoError(t, err)
		locked[0].insert(1, 1)
		locked[0].awaitCount("status = 'SENT'", 2)
	})
}

func TestOutboxes_MoveBetweenTheirOwnProcessAndASharedOne(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, old *rig) {
		born := newRig(t, old.server)
		sent := map[*rig]idHistory{old: {}, born: {}}
		write := func() {
			for r, ids := range sent {
				ids.add(r.insert(200, 9))
			}
		}
		old.ownTable()
		born.ownTable()
		sent[old].add(old.insert(50, 9))
		own := old.start("run", "--set", "relay.min_active=2")
		old.awaitTopic(sent[old])

		host := new(*old)
		host.env = slices.Clone(old.env)
		host.listOutboxes(old.entry(), born.entry())
		shared := host.start("run")
		write()
		shared.awaitLog(`lanes assigned.*"outbox":"` + old.name)
		write()
		require.Zero(t, own.stop())
		write()
		old.awaitTopic(sent[old])
		born.awaitTopic(sent[born])

		write()
		require.Zero(t, shared.stop())
		write()
		for r, ids := range sent {
			r.ok("run", "--until-drained")
			r.awaitTopic(ids)
			stdout, _, _ := r.run("doctor")
			require.NotContains(t, stdout, "relay.lanes")
		}
	})
}

func TestOutboxes_DifferInTableAndMode(t *testing.T) {
	t.Parallel()
	logOnly, article, single := newRig(t, onPostgres), newRig(t, onMySQL), newRig(t, onSQLite)
	logOnly.dropSlotsAtEnd()
	logOnly.ownTable()
	article.articleTable()
	r := newRig(t, onPostgres)
	r.exec("CREATE TABLE messages (id uuid PRIMARY KEY, body text NOT NULL, created timestamptz NOT NULL DEFAULT now(), published timestamptz)")
	r.exec("INSERT INTO messages (id, body) SELECT gen_random_uuid(), '{}' FROM generate_series(1, 4)")
	r.listOutboxes(logOnly.entry("relay: {source: tail, after_send: leave, snapshot: initial}"), article.entry("outbox.preset: article-mysql"), single.entry("relay.claim: single"),
		r.entry("outbox: {preset: none, table: messages, order_by: created, columns: {id: id, event_id: id, payload: body, created_at: created, sent_at: published}}"))
	r.ownTable()
	want := map[*rig]map[string][]string{logOnly: logOnly.insert(9, 2), article: article.insert(8, 2), single: single.insert(7, 2)}
	r.ok("run", "--until-drained")
	for outbox, ids := range want {
		require.Equal(t, ids, outbox.published())
	}
	require.Len(t, r.records(), 4)
}

func TestOutboxes_ASecondNameForATableIsRefusedWithBothNamed(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.ownTable()
	alias, err := url.Parse(r.url)
	require.NoError(t, err)
	alias.Host = strings.Replace(alias.Host, "127.0.0.1", "localhost", 1)
	alias.RawQuery += "&search_path=public" // only the server can tell that it is the same table
	r.listOutboxes(r.entry(), fmt.Sprintf("{outbox: {name: %s-twin, table: public.outbox_events}, database.url: %q}", r.name, alias))
	p := r.start("run")
	refusal := p.awaitLog(`outboxes .* use the same table`)[0]
	require.Contains(t, refusal, r.name+`\"`)
	require.Contains(t, refusal, r.name+"-twin")
	r.awaitTopic(r.insert(10, 2))
}

func TestOutboxes_DoctorCountsTheSlotsThatTailingNeeds(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	r := newRig(t, onPostgres)
	var slots int
	require.NoError(t, r.db.QueryRow("SELECT current_setting('max_replication_slots')::int").Scan(&slots))
	for i := range slots + 1 {
		r.exec(fmt.Sprintf("CREATE SCHEMA %s_%d; CREATE TABLE %[1]s_%[2]d.outbox_events (id int)", r.name, i))
	}
	r.discoverTenants()
	r.set("relay.source", "tail")
	stdout, _, _ := r.run("doctor")
	require.Contains(t, stdout, fmt.Sprintf("max_replication_slots is %d, but %d outboxes", slots, slots+1))
}
