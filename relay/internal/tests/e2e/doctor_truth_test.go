package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestDoctor_OnlyAnIndexOfUnsentRowsSilencesTheAdvice(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for _, server := range []string{onPostgres, onSQLite} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, server)
			r.ownTable()
			r.set("outbox.order_by", "id")
			require.Contains(t, r.drainLog(), "no index finds its unsent rows")
			for index, serves := range map[string]bool{
				"(id) WHERE status = 'SENT'": false, "(status) WHERE next_retry_at IS NOT NULL": false, "(id) WHERE topic = 'status'": false,
				"(id) WHERE status = 'NEW'": false, "(id) WHERE status <> 'SENT'": r.isPostgres(),
				"(id) WHERE status IN ('NEW', 'SENDING', 'FAILED', 'DEAD')": true, "(status, id)": true,
			} {
				r.exec("CREATE INDEX tried ON outbox_events " + index)
				_, ids, _ := r.diagnose()
				require.Equal(t, !serves, slices.Contains(ids, "table.index"), index)
				r.exec("DROP INDEX tried")
			}

			r = newRig(t, server)
			r.numberedOutbox("text")
			r.exec("CREATE INDEX unsent ON outbox (id) WHERE sent_at IS NULL")
			r.adoptTable()
			require.NotContains(t, r.drainLog(), "no index")
		})
	}
}

func TestDoctor_FailsForACompanionThatTheRelayMayNotCreate(t *testing.T) {
	t.Parallel()
	for _, server := range []string{onPostgres, onMySQL, onMariaDB} {
		t.Run(server, func(t *testing.T) {
			if server != onPostgres {
				tier.Wide(t)
			}
			t.Parallel()
			r := newRig(t, server)
			r.numberedOutbox("text")
			r.adoptTable()
			user, tables, place := r.unprivilegedUser(), "outbox", "SCHEMA public"
			if !r.isPostgres() {
				tables, place = r.name+".*", r.name+".*"
			}
			r.exec("GRANT SELECT, INSERT, UPDATE, DELETE ON " + tables + " TO " + user)
			report, ids, code := r.diagnose()
			require.Equal(t, 3, code)
			require.Contains(t, ids, "table.privileges")
			require.Contains(t, fmt.Sprint(report.Findings), "may not create it")
			require.Contains(t, r.refusedStart(), "cannot be created")

			r.exec("GRANT CREATE ON " + place + " TO " + user)
			_, ids, _ = r.diagnose()
			require.NotContains(t, ids, "table.privileges")
			require.Empty(t, r.column("SELECT table_name FROM information_schema.tables WHERE table_name = 'outbox_postrider' AND table_schema IN ('public', '"+r.name+"')"))
			r.drainLog()
		})
	}
}

func TestDoctor_ReportsUnsentEventsInAnotherSchema(t *testing.T) {
	tier.Wide(t)
	t.Parallel()
	for _, server := range []string{onPostgres, onMySQL, onMariaDB} {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			r, other := newRig(t, server), newRig(t, server)
			schema := other.name
			if other.table = schema + ".outbox_events"; r.isPostgres() {
				other.url, other.db = r.url, r.db
				other.set("database.url", r.url)
				other.set("outbox.table", other.table)
			}
			r.ownTable()
			other.ok("schema", "apply", "--only", "outbox")
			reported := func(args ...string) bool {
				stdout, _, _ := r.run(append([]string{"doctor", "--max-age", "1h", "--set", "http.listen=off"}, args...)...)
				require.Contains(t, stdout, "\n")
				return strings.Contains(stdout, "another schema has unsent events") && strings.Contains(stdout, schema)
			}
			user := r.unprivilegedUser()
			own, grant := r.name+".*", "GRANT SELECT ON "+other.table+" TO "+user
			if r.isPostgres() {
				own, grant = "ALL TABLES IN SCHEMA public", grant+"; GRANT USAGE ON SCHEMA "+schema+" TO "+user
			}
			r.exec("GRANT SELECT, INSERT, UPDATE, DELETE ON " + own + " TO " + user)
			other.insert(2, 1)
			require.False(t, reported(), "no privilege")
			r.exec(grant)
			require.True(t, reported())

			single, kind := slices.Clone(r.env), map[bool]string{true: "schemas", false: "databases"}[r.isPostgres()]
			for _, entry := range []string{"{outbox.name: x, outbox.table: " + other.table + "}", fmt.Sprintf(`{discover.%s: "%s*", outbox.name: "${tenant}"}`, kind, schema)} {
				r.listOutboxes("{outbox.name: "+r.name+"}", entry)
				require.False(t, reported("--outbox", r.name), entry)
				r.env = slices.Clone(single)
			}

			// Only the lock shows this relay, because nothing is sent: its topic is missing.
			other.set("topic", other.name+"-missing")
			relay := other.start("run")
			relay.awaitLog("does not exist")
			require.False(t, reported(), "a relay holds the lock")
			relay.stop()

			r.exec("UPDATE " + other.table + " SET status = 'SENT'")
			require.False(t, reported(), "nothing is unsent")
			other.insert(1, 1)
			require.False(t, reported(), "something marks its rows")
		})
	}
}
