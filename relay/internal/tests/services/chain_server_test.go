package services

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/stretchr/testify/require"
)

// chainServer is a database server that can lose its last commits. On PostgreSQL, a PgBouncer can stand before it.
type chainServer struct {
	owner, other *world
	readOnly     bool
}

func newChainServer(owner, other *world, pooled bool) *chainServer {
	owner.useOwnServer()
	if owner.pooled = pooled; pooled {
		owner.proxy = owner.hostOf(owner.startOwn("pgbouncer"))
	}
	other.server, other.proxy, other.pooled = owner.server, owner.proxy, pooled
	return &chainServer{owner: owner, other: other}
}

func (s *chainServer) control(command string) { s.owner.servers(command, s.owner.dialect) }

func (s *chainServer) path(name ...string) string {
	return filepath.Join(s.owner.instanceDir(), s.owner.dialect, filepath.Join(name...))
}

func (s *chainServer) copy(from, to string) {
	require.NoError(s.owner.t, os.RemoveAll(s.path(to)))
	s.owner.output(exec.Command("cp", "-a", s.path(from), s.path(to)))
}

// snapshot is a base backup, as a disk's snapshot makes it.
func (s *chainServer) snapshot() {
	s.control("freeze")
	defer s.control("thaw")
	s.copy("data", "snapshot")
}

// replace starts the snapshot at the server's address. If that is planned, a pooler hides it from its clients.
func (s *chainServer) replace(planned, otherServer bool) {
	if planned && s.owner.pooled {
		s.tellPooler("PAUSE")
		defer s.tellPooler("RESUME")
	}
	s.control("kill")
	s.copy("snapshot", "data")
	if otherServer { // MySQL then draws a new server_uuid, as a promoted replica has.
		require.NoError(s.owner.t, os.RemoveAll(s.path("data", "auto.cnf")))
	}
	s.control("up")
	s.reconnect()
	s.endReadOnly() // The snapshot may be from such a period.
}

// reconnect closes the test's own idle connections, which may have lost their server or be read-only.
func (s *chainServer) reconnect() {
	for _, w := range []*world{s.owner, s.other} {
		w.db.SetMaxIdleConns(0)
		w.db.SetMaxIdleConns(2)
	}
}

// tellPooler does not wait for a frozen client's transaction to end.
func (s *chainServer) tellPooler(command string) {
	console := s.owner.proxiedURL()
	console.Path = "/pgbouncer"
	ctx, cancel := context.WithTimeout(s.owner.t.Context(), 3*time.Second)
	defer cancel()
	if out, err := exec.CommandContext(ctx, "psql", "-Xq", "--command", command, console.String()).CombinedOutput(); err != nil {
		s.owner.t.Logf("%s: %v %s", command, err, out)
	}
}

func (s *chainServer) psql(statements ...string) {
	args := []string{"-Xq", "-v", "ON_ERROR_STOP=1", s.owner.server}
	for _, statement := range statements {
		args = append(args, "--command", statement)
	}
	s.owner.output(exec.Command("psql", args...))
}

// setReadOnly acts as a provider does whose disk is full. On PostgreSQL, a session that begins meanwhile stays read-only.
func (s *chainServer) setReadOnly(on bool) {
	defer s.reconnect()
	switch {
	case on == s.readOnly:
	case !on:
		s.endReadOnly()
	case s.owner.dialect == "mysql":
		s.readOnly = true
		s.owner.exec("SET GLOBAL super_read_only = 1")
	default:
		s.readOnly = true
		for _, w := range []*world{s.owner, s.other} {
			s.psql("ALTER DATABASE "+w.name+" SET default_transaction_read_only = on",
				"SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE datname = '"+w.name+"'")
		}
	}
}

func (s *chainServer) endReadOnly() {
	if s.readOnly = false; s.owner.dialect == "mysql" {
		s.owner.exec("SET GLOBAL read_only = 0")
		return
	}
	s.psql("ALTER DATABASE "+s.owner.name+" RESET ALL", "ALTER DATABASE "+s.other.name+" RESET ALL")
	if s.owner.pooled { // No client can discard the pooler's own sessions.
		s.tellPooler("RECONNECT")
	}
}

// whileWritable leaves out what the test cannot do now.
func (s *chainServer) whileWritable(f func()) {
	if !s.readOnly {
		f()
	}
}
