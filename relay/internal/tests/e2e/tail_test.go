package e2e

import (
	"fmt"
	"net/url"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// eachTailedDatabase runs f with source: tail on the given servers, and on the others in the full tier.
func eachTailedDatabase(t *testing.T, always []string, f func(t *testing.T, r *rig)) {
	t.Parallel()
	for _, server := range []string{onPostgres, onPostgresNewest, onMySQL, onMariaDB} {
		t.Run(server, func(t *testing.T) {
			if !slices.Contains(always, server) {
				tier.Full(t)
			}
			t.Parallel()
			r := newRig(t, server)
			r.ownTable()
			r.set("relay.source", "tail")
			f(t, r)
		})
	}
}

func (p *process) awaitSourceState(state string) {
	p.r.t.Helper()
	p.awaitMetric(`outbox_source_state\{state="` + state + `"\} 1`)
}

// useTailAccount makes the relay connect with an account of its own that cannot read the log yet.
// revoke also ends its stream, since servers check the privilege only when one opens.
func (r *rig) useTailAccount() (grant, revoke func()) {
	u, err := url.Parse(r.url)
	require.NoError(r.t, err)
	u.User = url.UserPassword(r.name, "secret")
	r.set("database.url", u.String())
	if r.isPostgres() {
		r.exec(fmt.Sprintf(`CREATE ROLE %[1]s LOGIN PASSWORD 'secret'; GRANT ALL ON DATABASE %[1]s TO %[1]s;
			GRANT ALL ON ALL TABLES IN SCHEMA public TO %[1]s; ALTER TABLE outbox_events OWNER TO %[1]s`, r.name))
		r.t.Cleanup(func() { r.exec(fmt.Sprintf("DROP OWNED BY %[1]s CASCADE; DROP ROLE %[1]s", r.name)) })
		return func() { r.exec("ALTER ROLE " + r.name + " REPLICATION") }, func() {
			r.exec("ALTER ROLE " + r.name + " NOREPLICATION")
			r.exec("SELECT pg_terminate_backend(active_pid) FROM pg_replication_slots WHERE database = current_database()")
		}
	}
	const privileges = " REPLICATION SLAVE, REPLICATION CLIENT ON *.* "
	r.exec(fmt.Sprintf("CREATE USER %[1]s IDENTIFIED BY 'secret'; GRANT ALL ON %[1]s.* TO %[1]s", r.name))
	r.t.Cleanup(func() { r.exec("DROP USER " + r.name) })
	return func() { r.exec("GRANT" + privileges + "TO " + r.name) }, func() {
		var id int64
		require.NoError(r.t, r.db.QueryRow("SELECT MAX(id) FROM "+testdb.Processlist+" WHERE user = ? AND command LIKE 'Binlog Dump%'", r.name).Scan(&id))
		r.exec("REVOKE" + privileges + "FROM " + r.name)
		r.exec(fmt.Sprint("KILL ", id))
	}
}

func TestTail_PollsWhileTheLogIsUnavailable(t *testing.T) {
	eachTailedDatabase(t, []string{onPostgres, onMySQL}, func(t *testing.T, r *rig) {
		grant, revoke := r.useTailAccount()
		p := r.start("run")
		var want []string
		publishIn := func(state string) {
			p.awaitSourceState(state)
			want = append(want, r.insert(5, 1)["k0"]...)
			r.awaitCount("status = 'SENT'", len(want))
		}
		p.awaitLog(`falling back to polling.*(ALTER ROLE|GRANT).*REPLICATION`)
		publishIn("fallback")
		r.set("http.listen", p.awaitLog(`"http":"(?:http://)?([\d.:]+)`)[1])
		require.Regexp(t, `relay +fallback .*log: .*REPLICATION`, r.ok("status"))
		grant()
		publishIn("tailing")
		revoke()
		publishIn("fallback")
		grant()
		publishIn("tailing")
		require.NotContains(t, r.ok("status", "-o", "json"), "source_trouble")
		require.Zero(t, p.stop())
		require.Equal(t, want, r.published()["k0"])
	})
}

func TestTail_CommitWakesAnIdleRelay(t *testing.T) {
	eachTailedDatabase(t, nil, func(t *testing.T, r *rig) {
		r.set("relay.after_send", "delete")
		r.set("log.level", "debug")
		p := r.start("run")
		p.awaitLog("the outbox is idle")
		want := r.insert(10, 3)
		r.awaitCount("1 = 1", 0)
		p.awaitLog("(?s)the outbox is idle.*the outbox is idle")
		// Had polling found the rows, the relay would have reported the stream as silent.
		require.NotContains(t, p.stderr.String(), "falling back")
		require.Equal(t, want, r.published())
	})
}

func TestTail_RunsBesideAPollingRelay(t *testing.T) {
	eachTailedDatabase(t, nil, func(t *testing.T, r *rig) {
		r.set("relay.min_active", "2")
		r.set("relay.name", "tailing")
		tailing := r.start("run")
		r.set("relay.name", "polling")
		r.set("relay.source", "poll")
		polling := r.start("run")
		tailing.awaitSourceState("tailing")
		tailing.awaitMetric("outbox_lanes_owned 8")
		polling.awaitMetric("outbox_lanes_owned 8")
		want := r.insert(500, 50)
		r.awaitCount("status = 'SENT'", 500)
		for key, ids := range r.insert(500, 50) {
			want[key] = append(want[key], ids...)
		}
		tailing.Kill()
		r.awaitCount("status = 'SENT'", 1000)
		require.Equal(t, want, r.published())
		if r.isPostgres() {
			r.table = "pg_replication_slots"
			r.awaitCount("database = current_database()", 0)
		}
	})
}

func TestTail_ScheduledRowsAndRetriesKeepTheRelayPolling(t *testing.T) {
	eachTailedDatabase(t, nil, func(t *testing.T, r *rig) {
		r.set("log.level", "debug")
		p := r.start("run")
		const idle = "the outbox is idle"
		p.awaitLog(idle)
		due := "UTC_TIMESTAMP() + INTERVAL 8 SECOND"
		if r.isPostgres() {
			due = "now() + interval '8 seconds'"
		}
		for i, status := range []string{"NEW", "FAILED"} {
			r.exec(fmt.Sprintf(`INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload, status, retry_count, next_retry_at)
				VALUES ('%[1]s', 'Order', 'k', 'OrderCreated', '{}', '%[1]s', %d, %s)`, status, i, due))
			r.awaitCount("status = 'SENT' AND sent_at >= created_at + INTERVAL '6' SECOND", i+1)
			p.awaitLog(fmt.Sprintf("(?s)(%s.*){%d}", idle, i+2))
		}
		// A relay that had slowed down too early would have reported these events as unannounced.
		require.NotContains(t, p.stderr.String(), "falling back")
		require.Equal(t, []string{"NEW", "FAILED"}, r.published()["k"])
	})
}

func TestTail_PartitionedTableInOtherClaimModes(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	for server, claim := range map[string]string{onPostgres: "rows", onPostgresNewest: "single", onMySQL: "single", onMariaDB: "rows"} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, server)
			r.ok("schema", "apply", "--partitioned")
			r.set("relay.source", "tail")
			r.set("relay.claim", claim)
			r.set("log.level", "debug")
			p := r.start("run")
			p.awaitLog("the outbox is idle")
			want := r.insert(10, 3)
			p.awaitLog("(?s)the outbox is idle.*the outbox is idle")
			require.NotContains(t, p.stderr.String(), "falling back")
			require.Equal(t, want, r.published())
		})
	}
}
