package e2e

import (
	"fmt"
	"net/url"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// breakFunction makes a built-in function of the rig's database fail, as a managed service may. calls counts the failures.
func (r *rig) breakFunction(name, argument, result string) (calls func() int) {
	r.exec(fmt.Sprintf(`CREATE SEQUENCE public.%[1]s_calls; GRANT USAGE ON public.%[1]s_calls TO PUBLIC;
		ALTER FUNCTION pg_catalog.%[1]s RENAME TO former_%[1]s;
		CREATE FUNCTION pg_catalog.%[1]s(%[2]s) RETURNS %[3]s LANGUAGE plpgsql AS
		$$BEGIN PERFORM nextval('public.%[1]s_calls'); RAISE 'not on this service' USING ERRCODE = '55000'; END$$`, name, argument, result))
	return func() (n int) {
		require.NoError(r.t, r.db.QueryRow("SELECT coalesce(pg_sequence_last_value($1::text::regclass), 0)", name+"_calls").Scan(&n))
		return n
	}
}

// useOwner makes the commands log in as the database's owner, who is no superuser.
func (r *rig) useOwner(attributes string) {
	account := r.unprivilegedUser()
	r.exec(fmt.Sprintf("ALTER ROLE %[1]s %[2]s; GRANT CREATE ON DATABASE %[3]s TO %[1]s; GRANT CREATE ON SCHEMA public TO %[1]s",
		account, attributes, r.column("SELECT current_database()")[0]))
}

func (r *rig) requireDoctorNote(text string) {
	r.t.Helper()
	report, _, _ := r.diagnose()
	require.False(r.t, report.Failed, "%+v", report)
	require.Contains(r.t, fmt.Sprint(report.Notes), text)
}

func TestPostgresFunctions_RevokedIdentifierKeepsABoundOutbox(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"poll", "log-only"} {
		t.Run(mode, func(t *testing.T) {
			if mode != "poll" {
				tier.Full(t)
			}
			t.Parallel()
			r := newRig(t, onPostgres)
			r.useOwner(map[string]string{"poll": "NOREPLICATION", "log-only": "REPLICATION"}[mode])
			r.dropSlotsAtEnd()
			r.useMode(mode)
			r.ownTable()
			r.ok("run", "--until-drained")
			for _, change := range []string{"REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC", "GRANT EXECUTE ON FUNCTION pg_control_system TO PUBLIC"} {
				r.exec(change)
				r.insert(2, 1)
				p := r.start("run", "--until-drained")
				require.Equal(t, "postrider stopped", p.awaitLog("permission denied|postrider stopped")[0])
				require.Zero(t, p.wait(), p.stderr.String())
				require.Equal(t, r.stored(), r.published())
				if strings.HasPrefix(change, "GRANT") {
					require.NotContains(t, p.stderr.String(), "pg_control_system")
					continue
				}
				require.Equal(t, 1, strings.Count(p.stderr.String(), "pg_control_system"), p.stderr.String())
				r.requireDoctorNote("pg_control_system")
				require.NotContains(t, r.ok("status"), "permission denied")
			}
		})
	}
}

func TestPostgresFunctions_LogOnlyTriesAFailingFunctionOnce(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.dropSlotsAtEnd()
	r.useMode("log-only")
	r.ownTable()
	r.ok("run", "--until-drained") // The stored position must stay valid.
	calls := r.breakFunction("pg_walfile_name", "pg_lsn", "text")
	r.insert(2, 1)
	p := r.start("run")
	r.await("the events, or a retry", func() bool { return len(r.records()) == 2 || calls() > 1 })
	require.Equal(t, 1, calls())
	require.Zero(t, p.stop())
	require.Equal(t, r.stored(), r.published())
}

func TestPostgresFunctions_LogOnlyNamesTheOnesThatItNeeds(t *testing.T) {
	t.Parallel()
	r := newRig(t, onPostgres)
	r.useOwner("REPLICATION")
	r.useMode("log-only")
	r.ownTable()
	r.exec("REVOKE EXECUTE ON FUNCTION pg_current_wal_flush_lsn FROM PUBLIC")
	p := r.start("run")
	require.Equal(t, "grant it EXECUTE", p.awaitLog("grant it EXECUTE|permission denied")[0])
	require.NotZero(t, p.wait())
}

// The old primary stays writable and keeps its connections, so only the probe can show the failover.
func TestPostgresFunctions_FailoverIsSeenWithoutThem(t *testing.T) {
	for name, revoked := range map[string]string{"WAL": "pg_walfile_name", "control file": "pg_control_system, pg_control_checkpoint"} {
		t.Run(name, func(t *testing.T) {
			eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
				r.exec("CREATE ROLE relay LOGIN PASSWORD 'pw'; GRANT CREATE ON SCHEMA public TO relay; REVOKE EXECUTE ON FUNCTION " + revoked + " FROM PUBLIC")
				calls := r.breakFunction("pg_current_wal_lsn", "", "pg_lsn")
				r.url = strings.Replace(r.url, "postgres@", "relay:pw@", 1)
				r.useProxy()
				r.ownTable()
				p := r.startRelaying("poll")
				require.Zero(t, calls())
				r.promote()
				r.insert(2, 1)
				p.awaitLog("the database has a new primary")
				r.awaitPublished()
			})
		})
	}
}

func TestPostgresFunctions_RestartWithoutTheIdentifier(t *testing.T) {
	eachPair(t, []string{onPostgres}, func(t *testing.T, r *pair) {
		r.exec("CREATE ROLE relay LOGIN PASSWORD 'pw'; GRANT CREATE ON SCHEMA public TO relay")
		r.a.User = url.UserPassword("relay", "pw")
		r.useHosts(r.a.Host)
		r.set("relay.after_send", "delete")
		r.ownTable()
		want := idHistory(r.insert(2, 1))
		r.ok("run", "--until-drained")
		r.exec("REVOKE EXECUTE ON FUNCTION pg_control_system FROM PUBLIC")
		r.restartPrimary(func() {})
		want.add(r.insert(2, 1))
		r.ok("run", "--until-drained")
		require.EqualValues(t, want, r.published())

		r.promote() // It is now a copy at another address.
		r.useHosts(r.b.Host)
		r.insert(1, 1)
		_, stderr, code := r.run("run", "--until-drained")
		require.Equal(t, 5, code, stderr)
		require.EqualValues(t, want, r.published())
	})
}
