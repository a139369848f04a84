package e2e

import (
	"bytes"
	wire "encoding/binary"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testdb"
	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// hideBackendKey imitates a proxy that gives each client its own backend, but issues its own cancel keys, as Neon's does.
func (r *rig) hideBackendKey() {
	r.proxyDatabaseWith(func(client, server net.Conn) {
		for {
			var message bytes.Buffer
			if _, err := io.CopyN(&message, server, 5); err != nil {
				return
			}
			if _, err := io.CopyN(&message, server, int64(wire.BigEndian.Uint32(message.Bytes()[1:]))-4); err != nil {
				return
			}
			if message.Bytes()[0] == 'K' {
				message.Bytes()[5] ^= 0x40
			}
			client.Write(message.Bytes())
		}
	})
}

// startPgBouncer returns the URL of the rig's database behind a private PgBouncer that asks for a password.
func (r *rig) startPgBouncer(settings string) *url.URL {
	address(r.t, "pgbouncer") // It is installed then.
	u, err := url.Parse(r.url)
	require.NoError(r.t, err)
	free := testport.Reserve(r.t)
	dir, err := os.MkdirTemp("", "pgbouncer") // Unlike t.TempDir, it can be opened to another user.
	require.NoError(r.t, err)
	r.t.Cleanup(func() { os.RemoveAll(dir) })
	require.NoError(r.t, os.Chmod(dir, 0o755))
	for name, text := range map[string]string{
		"users.txt": fmt.Sprintf("%q \"secret\"\n", u.User.Username()),
		"pgbouncer.ini": fmt.Sprintf("[databases]\n%s = host=%s port=%s\n[pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = %d\nunix_socket_dir =\n"+
			"auth_type = scram-sha-256\nauth_file = users.txt\n%s\n", r.name, u.Hostname(), u.Port(), free.Port, settings),
	} {
		require.NoError(r.t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644))
	}
	cmd := exec.Command("pgbouncer", "pgbouncer.ini")
	if cmd.Dir = dir; os.Geteuid() == 0 {
		cmd.Args = append(cmd.Args, "--user=postgres")
	}
	require.NoError(r.t, cmd.Start())
	r.t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	u.Host, u.User = free.String(), url.UserPassword(u.User.Username(), "secret")
	pooled := testdb.Open(r.t, u.String())
	r.await("PgBouncer", func() bool { return pooled.Ping() == nil })
	return u
}

func TestProxy_LogIsReadBehindOneWithItsOwnCancelKeys(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.dropSlotsAtEnd()
	r.hideBackendKey()
	r.useMode("log-only")
	r.set("relay.snapshot", "initial")
	r.ownTable()
	r.insert(3, 1)
	r.ok("run", "--until-drained")
	p := r.startRelaying("log-only")
	holder := r.column("SELECT active_pid FROM pg_replication_slots WHERE database = current_database()")
	r.finds("")
	p.awaitMetric(`outbox_retained_log_bytes \S+`) // By now the stream has checked that it holds the slot.
	require.Equal(t, holder, r.column("SELECT active_pid FROM pg_replication_slots WHERE database = current_database()"))
	require.NotContains(t, p.stderr.String(), "no longer holds")
	require.Zero(t, p.stop())
}

func TestPooler_SessionModeHoldsTheLock(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.ownTable()
	r.set("relay.claim", "single")
	pooler := r.startPgBouncer("pool_mode = session").String()
	r.set("database.url", pooler)
	_, stderr, code := r.run("run", "--until-drained")
	require.Equal(t, 2, code, stderr)
	require.Contains(t, stderr, "pool_mode=session")

	r.set("database.url", pooler+"&pool_mode=session")
	first := r.startRelaying("poll")
	require.NotContains(t, first.stderr.String(), "no advisory lock")
	second := r.start("run")
	second.awaitLog("standby|standing by")
	first.Kill()
	r.insert(2, 1)
	r.awaitPublished()
}

func TestPooler_RefusalsNameTheirCause(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	r := newRig(t, onPostgres)
	r.ownTable()
	r.ok("schema", "apply", "--set", "relay.source=tail", "--set", "relay.after_send=leave")
	pooler := r.startPgBouncer("pool_mode = transaction\nignore_startup_parameters = replication")
	wrong, unknown := *pooler, *pooler
	wrong.User, unknown.Path = url.UserPassword(pooler.User.Username(), "hunter2"), "/unknown"
	jdbc := fmt.Sprintf("jdbc:postgresql://%s/%s?user=%s&password=secret", pooler.Host, r.name, pooler.User.Username())
	for _, c := range []struct {
		url, want string
		settings  []string
	}{
		{url: wrong.String(), want: "wrong user or password"},
		{url: unknown.String(), want: "correct the database name"},
		{url: jdbc + "&currentSchema=public", want: "outbox.table"},
		{url: jdbc + "&work_mem=8MB", want: "remove work_mem"},
		{url: jdbc + "&pool_mode=statement", want: "session or transaction"},
		{url: jdbc + "&pool_mode=session", want: "shares sessions", settings: []string{"--set", "relay.claim=single"}},
		{url: jdbc, want: "does not pass replication connections", settings: []string{"--set", "relay.source=tail", "--set", "relay.after_send=leave"}},
		{url: r.url + "&pool_mode=transaction", want: "pool_mode=session", settings: []string{"--set", "relay.claim=single"}},
	} {
		r.set("database.url", c.url)
		p := r.start(append([]string{"run", "--until-drained"}, c.settings...)...)
		p.awaitLog(c.want + "|SQLSTATE")
		require.Contains(t, p.stderr.String(), c.want)
		require.NotZero(t, p.wait())
		require.NotContains(t, p.stderr.String(), "hunter2")
	}
	require.Empty(t, r.column("SELECT pid FROM pg_locks JOIN pg_database d ON d.oid = database WHERE locktype = 'advisory' AND datname = current_database()"))
}
