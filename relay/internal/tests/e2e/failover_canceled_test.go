package e2e

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testport"
)

const (
	waitingCommits = "pg_stat_activity WHERE wait_event = 'SyncRep'"
	waitingRelays  = waitingCommits + " AND query LIKE '%pg_logical_emit_message%'"
)

// commitAlone makes a statement visible while the standby is down, as a client's timeout does.
func (r *pair) commitAlone(statement string) {
	committed := make(chan error, 1)
	go func() {
		_, err := r.db.ExecContext(context.WithoutCancel(r.t.Context()), statement+" -- alone")
		committed <- err
	}()
	r.cancelWait(waitingCommits + " AND query LIKE '%-- alone'")
	require.NoError(r.t, <-committed)
}

func (r *pair) cancelWait(sessions string) {
	r.t.Helper()
	r.await("a commit that waits", func() (found bool) {
		require.NoError(r.t, r.db.QueryRow("SELECT count(pg_cancel_backend(pid)) > 0 FROM "+sessions).Scan(&found))
		return found
	})
}

// usePrivatePooler puts a PgBouncer in transaction mode in front of the primary.
func (r *pair) usePrivatePooler() {
	dir, err := os.MkdirTemp("", "pooler")
	require.NoError(r.t, err)
	r.t.Cleanup(func() { _ = os.RemoveAll(dir) })
	port, file := testport.Reserve(r.t).Port, filepath.Join(dir, "pgbouncer.ini")
	require.NoError(r.t, os.Chmod(dir, 0o755))
	require.NoError(r.t, os.WriteFile(file, fmt.Appendf(nil, "[databases]\n* = host=127.0.0.1 port=%s user=postgres\n[pgbouncer]\n"+
		"listen_addr = 127.0.0.1\nlisten_port = %v\nunix_socket_dir =\nauth_type = any\npool_mode = transaction\n", r.a.Port(), port), 0o644))
	pooler := exec.Command("pgbouncer", "-u", "postgres", file)
	require.NoError(r.t, pooler.Start())
	r.t.Cleanup(func() { _, _ = pooler.Process.Kill(), pooler.Wait() })
	r.useHosts(fmt.Sprint("127.0.0.1:", port))
}

// useMinimalRole gives the relay the manual's grants, and settings that would skip its wait or hide that it was canceled.
func (r *pair) useMinimalRole() {
	grants, err := os.ReadFile(checkout + "/deploy/grants/postgres.sql")
	require.NoError(r.t, err)
	r.exec("CREATE ROLE postrider_relay LOGIN PASSWORD 'pw'")
	r.exec("ALTER ROLE postrider_relay SET synchronous_commit = local; ALTER ROLE postrider_relay SET client_min_messages = error")
	r.exec(strings.ReplaceAll(string(grants), "DATABASE shop", "DATABASE "+r.a.Path[1:]))
	u := *r.a
	u.User = url.UserPassword("postrider_relay", "pw")
	r.set("database.url", u.String())
}

const ownEvent = `INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('%s', 'Order', 'k0', 'Placed', '{}')`

func TestStandby_CanceledCommitIsNotPublished(t *testing.T) {
	for _, name := range []string{"poll", "tail", "log-only", "poll mapped", "log-only mapped", "poll pooler", "poll mapped pooler", "poll grants", "poll rows"} {
		t.Run(name, func(t *testing.T) {
			eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
				mode, _, _ := strings.Cut(name, " ")
				has := func(word string) bool { return strings.Contains(name, word) }
				r.useMode(mode)
				insert := ownEvent
				if has("mapped") {
					r.table, insert = "jobs", `INSERT INTO jobs (uid, k, body) VALUES ('%s', 'k0', '{}')`
					r.exec("CREATE TABLE jobs (id serial PRIMARY KEY, uid text, k text, body text, done timestamptz)")
					r.useSettings("outbox.preset=none outbox.table=jobs outbox.columns.id=id outbox.columns.event_id=uid outbox.columns.payload=body " +
						"outbox.columns.message_key=coalesce(k) outbox.columns.sent_at=done")
				}
				r.ok("schema", "apply")
				switch {
				case has("pooler"):
					r.usePrivatePooler()
				case has("grants"):
					r.useMinimalRole()
				case has("rows"):
					r.useSettings("relay.claim=rows")
				}
				published := func(ids ...string) {
					t.Helper()
					r.await("the events", func() bool { return len(r.records()) >= len(ids) })
					require.Equal(t, ids, r.published()["k0"])
				}

				// The standby is configured only once the relay runs, and its slot must not be what holds the event back.
				r.replicateAsynchronously()
				p := r.start("run")
				if mode != "poll" {
					p.awaitSourceState("tailing")
				}
				r.exec(fmt.Sprintf(insert, "first"))
				published("first")
				r.configure(r.db, "synchronous_standby_names = 'standby'")
				time.Sleep(3 * time.Second) // The log reader looks each second, and the first mark must be done.
				r.servers("down", "b")

				r.commitAlone(fmt.Sprintf(insert, "alone"))
				waits := func() {
					require.Never(t, func() bool { return len(r.records()) > 1 }, 2*time.Second, 500*time.Millisecond)
				}
				if waits(); !has("rows") { // There the claim waits first.
					r.cancelWait(waitingRelays)
					p.awaitLog("the wait was canceled")
					waits()
				}

				switch {
				case has("mapped"):
					r.configure(r.db, "synchronous_standby_names = ''")
					published("first", "alone")
				case name == "poll" || name == "tail":
					r.servers("kill", "a")
					r.servers("up", "b")
					r.promote()
					r.exec(fmt.Sprintf(insert, "promoted"))
					published("first", "promoted")
				default:
					r.servers("up", "b")
					published("first", "alone")
				}
				require.Zero(t, p.stop())
			})
		})
	}
}

func TestStandby_DoctorReportsThatTheRelayMayNotWait(t *testing.T) {
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.ownTable()
		r.useMinimalRole()
		r.exec("ALTER ROLE postrider_relay RESET ALL")
		r.exec("REVOKE EXECUTE ON FUNCTION pg_logical_emit_message(boolean, text, text, boolean) FROM PUBLIC")
		r.insert(1, 1)
		r.drainLog()
		r.awaitPublished()
		r.exec(r.advised(r.finds("database.failover"), `(GRANT EXECUTE.* TO postrider_relay)`))
		r.finds("")
	})
}
