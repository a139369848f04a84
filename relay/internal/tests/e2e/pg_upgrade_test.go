package e2e

import (
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// upgradable is a private PostgreSQL server, with a data directory for each of two major versions.
type upgradable struct {
	t        *testing.T
	dir      string
	old, new string // directories of the programs
	port     int
}

// newUpgradable starts the older server. POSTRIDER_TEST_PG_UPGRADE can name two other directories of programs.
func newUpgradable(t *testing.T) *upgradable {
	address(t, onPostgres)
	if os.Geteuid() != 0 {
		t.Skip("dev/servers needs root")
	}
	u := &upgradable{t: t}
	programs := strings.Fields(os.Getenv("POSTRIDER_TEST_PG_UPGRADE"))
	if len(programs) != 2 {
		out, err := exec.Command(checkout+"/dev/servers", "install", "postgres-13").CombinedOutput()
		require.NoError(t, err, "%s", out)
		installed, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
		conda, _ := filepath.Glob(devDir() + "/cache/postgres-13*/bin")
		programs = []string{cmp.Or(conda...), installed[len(installed)-1]}
	}
	u.old, u.new = programs[0], programs[1]
	var err error
	u.dir, err = os.MkdirTemp("", "pg-upgrade") // The parents of t.TempDir are closed to the user postgres.
	require.NoError(t, err)
	require.NoError(t, os.Chmod(u.dir, 0o777))
	u.port = testport.Reserve(t).Port
	t.Cleanup(func() {
		u.command(u.old, "pg_ctl", "stop", "-D", "old", "-m", "immediate").Run()
		u.command(u.new, "pg_ctl", "stop", "-D", "new", "-m", "immediate").Run()
		os.RemoveAll(u.dir)
	})
	for data, programs := range map[string]string{"old": u.old, "new": u.new} {
		u.run(programs, "initdb", "-D", data, "-U", "postgres", "-A", "trust", "-E", "UTF8", "--locale=C", "--data-checksums", "--no-sync")
		settings := fmt.Sprintf("port = %d\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = '%s'\nwal_level = logical\nfsync = off\n", u.port, u.dir)
		require.NoError(t, os.WriteFile(filepath.Join(u.dir, data, "postgresql.auto.conf"), []byte(settings), 0o644))
	}
	u.run(u.old, "pg_ctl", "start", "-D", "old", "-l", "old.log")
	return u
}

func (u *upgradable) command(programs, name string, args ...string) *exec.Cmd {
	cmd := exec.Command("setpriv", append([]string{"--reuid=postgres", "--regid=postgres", "--init-groups", filepath.Join(programs, name)}, args...)...)
	cmd.Dir = u.dir
	return cmd
}

func (u *upgradable) run(programs, name string, args ...string) {
	u.t.Helper()
	out, err := u.command(programs, name, args...).CombinedOutput()
	require.NoError(u.t, err, "%s: %s", name, out)
}

func (u *upgradable) upgrade() {
	u.run(u.old, "pg_ctl", "stop", "-D", "old", "-m", "fast")
	u.run(u.new, "pg_upgrade", "-b", u.old, "-B", u.new, "-d", "old", "-D", "new", "-U", "postgres", "--no-sync")
	u.run(u.new, "pg_ctl", "start", "-D", "new", "-l", "new.log")
}

func upgradableRig(t *testing.T) (*rig, *upgradable) {
	tier.Full(t)
	t.Parallel()
	server := newUpgradable(t)
	r := newRigAt(t, onPostgres, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", server.port))
	r.db.SetMaxIdleConns(0)
	r.set("relay.lanes", "2")
	return r, server
}

func TestPgUpgrade_PollingGoesOnByItself(t *testing.T) {
	for _, state := range []string{"running", "stopped"} {
		t.Run(state, func(t *testing.T) {
			r, server := upgradableRig(t)
			r.ownTable()
			relay := r.startRelaying("poll")
			if state == "stopped" {
				require.Zero(t, relay.stop())
			}
			r.insert(50, 3)
			server.upgrade()
			r.insert(5, 3)
			if state == "running" {
				r.awaitPublished()
				require.Zero(t, relay.stop())
				r.insert(5, 3)
			}
			r.drainLog()
			require.Equal(t, r.stored(), r.published())
			r.verifyReport(0)
		})
	}
}

func TestPgUpgrade_LogOnlyResumesWithThePrintedCommand(t *testing.T) {
	for _, writers := range []string{"stopped", "running"} {
		t.Run("writers "+writers, func(t *testing.T) {
			r, server := upgradableRig(t)
			r.useMode("log-only")
			r.ownTable()
			require.Zero(t, r.startRelaying("log-only").stop())
			r.insert(20, 3)
			r.drainLog()
			if writers == "running" && strings.HasPrefix(r.column("SHOW server_version")[0], "13") { // Later ones may refuse to upgrade.
				r.insert(7, 3)
			}
			server.upgrade()
			if writers == "running" {
				r.insert(7, 3)
			}
			require.Equal(t, "source resume", r.drainAfterMove())
			r.insert(2, 3)
			r.drainLog()
			require.Equal(t, r.stored(), r.published())
			r.verifyReport(0)
		})
	}
}
