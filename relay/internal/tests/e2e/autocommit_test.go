package e2e

import (
	"crypto/rand"
	"database/sql"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// withoutAutocommit starts a server of the test's own, whose new sessions have autocommit off. The rig's have it on.
func withoutAutocommit(t *testing.T, server string) *rig {
	address(t, server)
	if os.Geteuid() != 0 {
		t.Skip("dev/servers needs root")
	}
	instance := "autocommit-" + strings.ToLower(rand.Text()[:8])
	servers := func(command string) string {
		cmd := exec.Command(checkout+"/dev/servers", command, server)
		cmd.Env = append(os.Environ(), "POSTRIDER_DEV_INSTANCE="+instance, "POSTRIDER_DEV_PORT_OFFSET=")
		out, err := cmd.CombinedOutput()
		require.NoError(t, err, "%s", out)
		return string(out)
	}
	t.Cleanup(func() {
		servers("wipe")
		require.NoError(t, os.RemoveAll(filepath.Join(devDir(), "instances", instance)))
	})
	servers("up")
	r := newRigAt(t, server, regexp.MustCompile(`[a-z]+://[^\s']+`).FindString(servers("env")))
	driver, dsn := testdb.DataSource(t, r.url)
	db, err := sql.Open(driver, dsn+"&autocommit=1")
	require.NoError(t, err)
	t.Cleanup(func() { _ = db.Close() })
	r.db = db
	r.exec("SET GLOBAL autocommit = 0")
	return r
}

func TestAutocommitOff_ChangesNothingForTheRelayOrTheCommands(t *testing.T) {
	t.Parallel()
	tier.Wide(t)
	for _, server := range []string{onMariaDB, onMySQL} {
		t.Run(server, func(t *testing.T) {
			if server == onMySQL {
				tier.Full(t)
			}
			r := withoutAutocommit(t, server)
			r.ownTable()
			r.exec("INSERT INTO inbox_events (consumer_group, event_id, processed_at) VALUES ('g', 'old', " + yearsAgo + ")")
			require.Regexp(t, `deleted +1 `, r.ok("inbox", "prune", "--group=g", "--older-than=30d", "--topics", r.briefTopic(), "--yes"))
			require.Empty(t, r.column("SELECT event_id FROM inbox_events"))
			require.Equal(t, []string{"g"}, r.column("SELECT consumer_group FROM inbox_horizon"))
			r.ok("schema", "status")

			r.useLogOnly()
			want := idHistory(r.insert(3, 2))
			r.ok("run", "--until-drained")
			want.add(r.insert(3, 2))
			r.ok("run", "--until-drained")
			require.Equal(t, want, idHistory(r.published()))
			require.EqualValues(t, 6, r.verifyReport(0).Checked)
			r.ok("status")
		})
	}
}
