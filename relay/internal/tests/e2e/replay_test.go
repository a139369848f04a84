package e2e

import (
	"encoding/json"
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/tier"
	"github.com/postrider/postrider/relay/internal/text/duration"
)

func (r *rig) auditEntries() (entries []sqlstore.AuditEntry) {
	require.NoError(r.t, json.Unmarshal([]byte(r.ok("events", "audit", "-o", "json")), &entries))
	return entries
}

// eventsExits runs an events command that must exit with code, and returns both output streams.
func (r *rig) eventsExits(code int, command string) string {
	r.t.Helper()
	stdout, stderr, got := r.run(strings.Fields("events " + command)...)
	require.Equal(r.t, code, got, "%s: %s", command, stderr)
	return stdout + stderr
}

func TestReplayIsExplicitMarkedAndAudited(t *testing.T) {
	t.Parallel()
	eachDatabase(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		r.insert(3, 1)
		r.exec(`UPDATE outbox_events SET headers = '{"tenant": "a}"} ' WHERE event_id = 'e2'`)
		r.ok("run", "--until-drained")
		r.insert(2, 1)
		r.exec("UPDATE outbox_events SET status = 'FAILED', next_retry_at = '2099-01-01 00:00:00' WHERE status = 'NEW'")

		require.Contains(t, r.eventsExits(2, "replay --key k0"), "already published for 2 of 3")
		require.Contains(t, r.eventsExits(0, "replay --key k0 --dry-run"), "3 would be queued")
		require.NotContains(t, r.eventsExits(0, "replay e3 --dry-run"), "warning")
		r.eventsExits(4, "replay unknown")
		r.eventsExits(2, "replay --status DEAD --yes")
		r.eventsExits(2, "replay e1 --set relay.after_send=delete")
		require.Contains(t, r.eventsExits(5, "retry e1 e2 e3 e4 e5"), "2 retried, 3 skipped")
		require.Contains(t, r.eventsExits(5, "replay e5 e4 e3 e2 e1 --by on-call --reason it's-lost"), "3 queued for replay, 2 skipped")
		r.ok("run", "--until-drained")

		var got []string
		for _, record := range r.records() {
			got = append(got, header(record, "event_id")+header(record, "tenant")+":"+header(record, "postrider_replay"))
		}
		require.Equal(t, strings.Fields("e1: e2a}: e3: e1:true e2a}:true e3:true e4: e5:"), got)
		require.Equal(t, 5, r.count("status = 'SENT' AND kafka_offset >= 3"), "receipts point at the new records")

		r.exec("UPDATE outbox_events SET status = 'DEAD', next_retry_at = '2099-01-01 00:00:00' WHERE event_id = 'e4'")
		r.eventsExits(0, "discard e4 --reason test")
		require.Contains(t, r.eventsExits(0, "retry e4 --dry-run"), "already published for 1 of 1")
		entries := r.auditEntries()
		require.Len(t, entries, 3)
		e := entries[1]
		require.Equal(t, []any{"replay", "on-call", "it's-lost", int64(3), "completed"}, []any{e.Action, e.Actor, e.Reason, e.Events, e.Outcome})
		require.JSONEq(t, `{"filters": {}, "event_ids": ["e1", "e2", "e3"], "keys": ["k0"]}`, string(e.Selection))
		require.Regexp(t, `Z +\S+@\S+ +discard +outbox_events +1 +completed +e4 +test`, r.ok("events", "audit"))
	})
}

func TestReplayReachesARunningRelayInOrder(t *testing.T) {
	tier.Full(t)
	for _, variant := range []string{"lanes", "single", "rows", "mapped", "partitioned"} {
		t.Run(variant, func(t *testing.T) {
			eachDatabase(t, nil, func(t *testing.T, r *rig) {
				switch variant {
				case "mapped":
					r.articleTable()
				case "partitioned":
					if r.server == onSQLite {
						t.Skip("SQLite has no partitions")
					}
					r.ok("schema", "apply", "--partitioned")
				default:
					r.set("relay.claim", variant)
					r.ownTable()
				}
				const n = 1500
				want := r.insert(n, 7)
				r.start("run")
				r.awaitCount("status = 'SENT'", n)
				r.eventsExits(0, fmt.Sprint("replay --status SENT --yes --no-header=", variant == "mapped" && !r.isPostgres()))
				r.awaitCount("status = 'SENT'", n)
				appendEvents(want, want)
				require.Equal(t, want, r.published())
			})
		})
	}
}

func TestReplayBoundsItsBacklogAndContinues(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		const n = 12_000
		want := r.insert(n, 3000)
		r.exec("UPDATE outbox_events SET status = 'SENT'")
		const replay = "replay --status SENT --yes "
		slow := r.start(strings.Fields("events " + replay + "--rate 1/h")...)
		slow.awaitLog("queued 1 of 12000")
		require.NotZero(t, slow.stop())
		require.Equal(t, 1, r.count("status = 'FAILED'"))
		require.Equal(t, "stopped", r.auditEntries()[0].Outcome)

		stalled := r.start(strings.Fields("events " + replay + "--wait 1ms " + slow.awaitLog(`--after \d+`)[0])...)
		require.Equal(t, 5, stalled.wait())
		require.Equal(t, 9001, r.count("status = 'FAILED'"))

		r.start("run")
		r.eventsExits(0, replay+stalled.awaitLog(`--after \d+`)[0])
		r.awaitCount("status = 'SENT'", n)
		require.Equal(t, want, r.published())
	})
}

func TestReplayAuditTableIsOptional(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		require.Zero(t, r.startBinary(released, "schema", "apply").wait())
		want := r.insert(2, 1)
		r.exec("UPDATE outbox_events SET status = 'SENT'")
		r.ok("schema", "status")
		require.Contains(t, r.eventsExits(4, "audit"), "schema apply --only audit")
		require.Contains(t, r.eventsExits(0, "replay e1 e2"), "not audited")
		r.eventsExits(0, "retry e1")

		require.Contains(t, r.ok("schema", "apply", "--only", "audit"), "outbox_audit")
		r.ok("schema", "status", "--only", "audit")
		for _, command := range []string{"schema apply", "schema status", "run --until-drained"} {
			require.Zero(t, r.startBinary(lastRelease.binary, strings.Fields(command)...).wait(), command)
		}
		require.Equal(t, want, r.published())
	})
}

func TestReplayAndOtherDryRunsNeedOnlySelect(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		if r.server == onSQLite {
			t.Skip("SQLite has no privileges")
		}
		r.ownTable()
		r.insert(2, 1)
		r.exec("UPDATE outbox_events SET status = CASE event_id WHEN 'e1' THEN 'DEAD' ELSE 'SENT' END")
		user := r.name
		if r.server == onMariaDB {
			// an anonymous local account would take precedence over %
			var host string
			require.NoError(t, r.db.QueryRow("SELECT SUBSTRING_INDEX(USER(), '@', -1)").Scan(&host))
			user = r.name + "@'" + host + "'"
		}
		if r.isPostgres() {
			r.exec("CREATE USER " + user + " PASSWORD 'test'")
		} else {
			r.exec("CREATE USER " + user + " IDENTIFIED BY 'test'")
		}
		t.Cleanup(func() {
			if r.isPostgres() {
				r.exec("DROP OWNED BY " + user)
			}
			r.exec("DROP USER " + user)
		})
		r.exec("GRANT SELECT ON outbox_events TO " + user)
		u, err := url.Parse(r.url)
		require.NoError(t, err)
		u.User = url.UserPassword(r.name, "test")
		r.set("database.url", u.String())
		for _, command := range []string{"retry e1", "discard e1 --reason test", "replay e2"} {
			require.Contains(t, r.eventsExits(0, command+" --dry-run"), "1 would be")
			r.eventsExits(7, command)
		}
		r.eventsExits(7, "audit")
		r.exec("GRANT UPDATE ON outbox_events TO " + user)
		require.Contains(t, r.eventsExits(0, "retry e1"), "not audited")
	})
}

func TestReplayFilterAdviceIsValidSQL(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		loaded, err := config.Load(config.Options{Environ: r.env, Hostname: "test"})
		require.NoError(t, err)
		store, err := store.Open(t.Context(), store.NewTarget(&loaded.Config), store.Read)
		require.NoError(t, err)
		defer func() { _ = store.Close() }()
		table, created := store.Queue().SQL(), map[string]bool{}
		require.Empty(t, table.FilterAdvice(event.Filter{Key: "k", States: []event.State{event.StateDead}}).String())
		for _, f := range []event.Filter{{Key: "k"}, {Type: "t"}, {Topic: "t"}, {AggregateType: "a"}, {Period: event.Period{Since: duration.Bound{Age: 1}}}, {Error: "e"}} {
			for line := range strings.SplitSeq(table.FilterAdvice(f).String(), "\n") {
				_, statement, _ := strings.Cut(line, ": ")
				require.Contains(t, statement, "CREATE INDEX")
				if !created[statement] {
					r.exec(statement)
				}
				created[statement] = true
			}
		}
		r.insert(1, 1)
	})
}

// The killed relay's progress in Kafka still lists the rows, and its successor must not mark them as sent.
func TestReplaySurvivesATakeover(t *testing.T) {
	t.Parallel()
	eachDatabase(t, nil, func(t *testing.T, r *rig) {
		r.ownTable()
		want := r.insert(3, 1)
		p := r.start("run")
		r.awaitCount("status = 'SENT'", 3)
		p.Kill()
		r.eventsExits(0, "replay e1 e2 e3")
		r.ok("run", "--until-drained")
		appendEvents(want, want)
		require.Equal(t, want, r.published())
	})
}
