package e2e

import (
	"crypto/rand"
	"database/sql"
	"net/url"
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

// pair is a rig on a primary, "a", and a synchronous standby, "b", that no other test uses.
type pair struct {
	*rig
	instance string
	a, b     *url.URL
	standby  *sql.DB
	proxy    *tcpProxy // nil if database.url lists both hosts
}

// eachPair runs f on a new pair of each of the servers, in the full tier.
func eachPair(t *testing.T, servers []string, f func(t *testing.T, r *pair)) {
	tier.Full(t)
	t.Parallel()
	for _, server := range servers {
		t.Run(server, func(t *testing.T) {
			t.Parallel()
			f(t, newPair(t, server))
		})
	}
}

func newPair(t *testing.T, server string) *pair {
	t.Helper()
	address(t, server)
	if os.Geteuid() != 0 {
		t.Skip("dev/servers needs root")
	}
	p := &pair{rig: &rig{t: t, server: server}, instance: "pair-" + strings.ToLower(rand.Text()[:8])}
	t.Cleanup(func() {
		p.servers("kill", "pair")
		p.servers("wipe", "pair")
		require.NoError(t, os.RemoveAll(filepath.Join(devDir(), "instances", p.instance)))
	})
	p.servers("up", "pair")
	urls := regexp.MustCompile(`[a-z]+://[^\s']+`).FindAllString(p.servers("env", "pair"), -1)
	require.Len(t, urls, 2)
	p.rig, p.standby = newRigAt(t, server, urls[0]), testdb.Open(t, urls[1])
	p.a, _ = url.Parse(urls[0])
	p.b, _ = url.Parse(urls[1])
	p.useHosts(p.b.Host + "," + p.a.Host)
	return p
}

func devDir() string {
	if dir := os.Getenv("POSTRIDER_DEV_DIR"); dir != "" {
		return dir
	}
	return "/var/lib/postrider-dev"
}

// servers runs a command of dev/servers on "a", "b" or "pair".
func (r *pair) servers(command, member string) string {
	r.t.Helper()
	cmd := exec.Command(checkout+"/dev/servers", command, r.server+"-"+member)
	cmd.Env = append(os.Environ(), "POSTRIDER_DEV_INSTANCE="+r.instance, "POSTRIDER_DEV_PORT_OFFSET=")
	out, err := cmd.CombinedOutput()
	require.NoError(r.t, err, "%s", out)
	return string(out)
}

func (r *pair) useHosts(hosts string) {
	r.set("database.url", strings.Replace(r.a.String(), r.a.Host, hosts, 1))
}

// useProxy gives the relay one address, which promote redirects.
func (r *pair) useProxy() { r.proxy = r.proxyDatabase() }

// promote returns once the standby accepts writes. The rig then uses it.
func (r *pair) promote() {
	r.t.Helper()
	r.servers("promote", "b")
	if r.db = r.standby; r.proxy != nil {
		r.proxy.Redirect(r.b.Host)
	}
}

// demote makes the primary read-only, as a planned switchover does, and waits for the standby to catch up.
func (r *pair) demote() {
	switch r.server {
	case onPostgres:
		r.servers("down", "a")
	case onMySQL:
		r.exec("SET GLOBAL super_read_only = 1")
	default:
		r.exec("SET GLOBAL read_only = 1")
	}
}

// configure changes a setting of a PostgreSQL server.
func (r *pair) configure(db *sql.DB, setting string) {
	r.t.Helper()
	for _, statement := range []string{"ALTER SYSTEM SET " + setting, "SELECT pg_reload_conf()"} {
		_, err := db.Exec(statement)
		require.NoError(r.t, err)
	}
}

// awaitSlotCopy waits until a PostgreSQL standby could take over the relay's slot.
func (r *pair) awaitSlotCopy() {
	if r.isPostgres() {
		r.awaitSlotCopyOn(r.standby)
	}
}

func (r *rig) awaitSlotCopyOn(standby *sql.DB) {
	r.await("the standby's copy of the slot", func() (copied bool) {
		r.exec("SELECT pg_log_standby_snapshot()") // as the server does every 15 s
		require.NoError(r.t, standby.QueryRow("SELECT EXISTS (SELECT FROM pg_replication_slots WHERE synced AND NOT temporary)").Scan(&copied))
		return copied
	})
}

// stored returns the event ids in the own table by key, in order.
func (r *rig) stored() map[string][]string {
	rows, err := r.db.Query("SELECT aggregate_id, event_id FROM outbox_events ORDER BY id")
	require.NoError(r.t, err)
	defer rows.Close()
	ids := map[string][]string{}
	for rows.Next() {
		var key, id string
		require.NoError(r.t, rows.Scan(&key, &id))
		ids[key] = append(ids[key], id)
	}
	require.NoError(r.t, rows.Err())
	return ids
}

// replicateAsynchronously lets the primary commit alone, once the standby has applied everything so far.
func (r *pair) replicateAsynchronously() {
	r.exec("CREATE TABLE replicated (n int)")
	r.await("the standby", func() bool {
		_, err := r.standby.Exec("SELECT n FROM replicated")
		return err == nil
	})
	switch r.server {
	case onPostgres:
		r.configure(r.db, "synchronous_standby_names = ''")
		r.configure(r.db, "synchronized_standby_slots = ''")
	case onMySQL:
		r.exec("SET GLOBAL rpl_semi_sync_source_enabled = 0")
	default:
		r.exec("SET GLOBAL rpl_semi_sync_master_enabled = 0")
	}
}
