package e2e

import (
	"crypto/x509"
	"crypto/x509/pkix"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/testport"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// tlsPostgres is a private server on which the user relay logs in with a client certificate.
type tlsPostgres struct {
	*rig
	server *upgradable
	port   int
}

func newTLSPostgres(t *testing.T) *tlsPostgres {
	address(t, onPostgres)
	installed, _ := filepath.Glob("/usr/lib/postgresql/*/bin")
	if os.Geteuid() != 0 || len(installed) == 0 {
		t.Skip("needs root and PostgreSQL's programs")
	}
	dir, err := os.MkdirTemp("", "pg-tls") // The parents of t.TempDir are closed to the user postgres.
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o777))
	s := &tlsPostgres{server: &upgradable{t: t, dir: dir, new: installed[len(installed)-1]}, port: testport.Reserve(t).Port}
	t.Cleanup(func() {
		s.server.command(s.server.new, "pg_ctl", "stop", "-D", "data", "-m", "immediate").Run()
		os.RemoveAll(dir)
	})
	s.server.run(s.server.new, "initdb", "-D", "data", "-U", "postgres", "-E", "UTF8", "--locale=C", "--no-sync")
	s.configure("postgresql.auto.conf", fmt.Sprintf("port = %d\nlisten_addresses = '127.0.0.1'\nunix_socket_directories = ''\nwal_level = logical\n"+
		"fsync = off\nssl = on\nssl_ca_file = 'ca.crt'\n", s.port))
	s.configure("pg_hba.conf", "host all postgres 127.0.0.1/32 trust\nhostssl all relay 127.0.0.1/32 cert\n")
	ca := s.renewServer(net.IPv4(127, 0, 0, 1))
	s.rig = newRigAt(t, onPostgres, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable", s.port))
	s.db.SetMaxIdleConns(0)
	s.exec("CREATE USER relay SUPERUSER")
	s.useSSLMode("verify-full")
	s.trust(ca)
	s.renewClient(ca)
	return s
}

func (s *tlsPostgres) useSSLMode(sslmode string) {
	s.set("database.url", fmt.Sprintf("postgres://relay@127.0.0.1:%d/postgres?sslmode=%s&sslrootcert=ca.pem&sslcert=client.pem&sslkey=client.key", s.port, sslmode))
}

func (s *tlsPostgres) configure(name, content string) {
	path := filepath.Join(s.server.dir, "data", name)
	require.NoError(s.server.t, os.WriteFile(path, []byte(content), 0o600))
	require.NoError(s.server.t, exec.Command("chown", "postgres", path).Run())
}

// renewServer restarts the server with a new CA, for its own certificate and for those of clients.
func (s *tlsPostgres) renewServer(address net.IP) *kafkatest.Authority {
	t := s.server.t
	ca := kafkatest.NewAuthority(t)
	cert, key := ca.Sign(t, &x509.Certificate{Subject: pkix.Name{CommonName: "server"}, IPAddresses: []net.IP{address}})
	s.configure("ca.crt", kafkatest.CertPEM(ca.Cert))
	s.configure("server.crt", kafkatest.CertPEM(cert))
	s.configure("server.key", kafkatest.KeyPEM(t, key))
	if s.rig != nil {
		s.server.run(s.server.new, "pg_ctl", "stop", "-D", "data", "-m", "fast")
	}
	s.server.run(s.server.new, "pg_ctl", "start", "-D", "data", "-l", "log")
	return ca
}

func (s *tlsPostgres) store(name, content string) {
	require.NoError(s.t, os.WriteFile(filepath.Join(s.dir, name), []byte(content), 0o600))
}

func (s *tlsPostgres) trust(ca *kafkatest.Authority) { s.store("ca.pem", kafkatest.CertPEM(ca.Cert)) }

func (s *tlsPostgres) renewClient(ca *kafkatest.Authority) {
	cert, key := ca.Sign(s.t, &x509.Certificate{Subject: pkix.Name{CommonName: "relay"}})
	s.store("client.pem", kafkatest.CertPEM(cert))
	s.store("client.key", kafkatest.KeyPEM(s.t, key))
}

func TestRotatedCA_PostgreSQL(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	for _, name := range []string{"poll lanes", "poll single", "log-only lanes"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			mode, claim, _ := strings.Cut(name, " ")
			s := newTLSPostgres(t)
			s.set("relay.claim", claim)
			s.ownTable()
			p := s.startRelaying(mode)

			ca := s.renewServer(net.IPv4(127, 0, 0, 1))
			s.insert(3, 2)
			p.awaitLog("certificate signed by unknown authority")
			s.trust(ca)
			p.awaitLog("tls: (unknown certificate authority|error decrypting message)")
			s.renewClient(ca)
			s.awaitPublished()

			s.store("ca.pem", "-----BEGIN CERTIFICATE-----\nMIIB")
			s.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'relay'")
			p.awaitLog("cannot reload the database credentials")
			s.insert(3, 2)
			s.awaitPublished()
			require.Zero(t, p.stop())
		})
	}
}

func TestPostgreSQLCertificateIsCheckedAsTheModeSays(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	s := newTLSPostgres(t)
	s.ownTable()
	refusal := func(sslmode string) string {
		s.useSSLMode(sslmode)
		if _, stderr, code := s.run("schema", "status"); code != 0 {
			return stderr
		}
		return ""
	}
	ca := s.renewServer(net.IPv4(127, 0, 0, 2))
	s.renewClient(ca)
	for _, sslmode := range []string{"require", "verify-ca", "verify-full"} {
		require.Contains(t, refusal(sslmode), "x509:", sslmode)
	}
	require.Empty(t, refusal("prefer"))
	s.trust(ca)
	require.Empty(t, refusal("verify-ca"))
	require.Contains(t, refusal("verify-full"), "not 127.0.0.1")
}

// Anyone can get a certificate from a CA that the system trusts, so only its name identifies the server.
func TestPostgreSQLVerifyCAChecksTheNameUnlessACAIsGiven(t *testing.T) {
	t.Parallel()
	tier.Wide(t)
	s := newTLSPostgres(t)
	s.ownTable()
	ca := s.renewServer(net.IPv4(127, 0, 0, 1))
	s.trust(ca)
	s.renewClient(ca)
	s.env = append(s.env, "SSL_CERT_FILE="+filepath.Join(s.dir, "ca.pem"))
	s.set("database.url", fmt.Sprintf("postgres://relay@127.0.0.1:%d/postgres?sslmode=verify-ca&sslcert=client.pem&sslkey=client.key", s.port))
	p := s.startRelaying("log-only")

	// A reload keeps the other connections open, so the replication connection meets the new certificate.
	cert, key := ca.Sign(t, &x509.Certificate{IPAddresses: []net.IP{net.IPv4(127, 0, 0, 2)}})
	s.configure("server.crt", kafkatest.CertPEM(cert))
	s.configure("server.key", kafkatest.KeyPEM(t, key))
	s.server.run(s.server.new, "pg_ctl", "reload", "-D", "data")
	s.await("a command to refuse the name", func() bool {
		_, stderr, code := s.run("schema", "status")
		return code != 0 && strings.Contains(stderr, "not 127.0.0.1") && strings.Contains(stderr, "sslrootcert")
	})
	s.exec("SELECT pg_terminate_backend(pid) FROM pg_stat_replication")
	p.awaitLog("not 127.0.0.1")
	s.await("no replication connection", func() bool { return len(s.column("SELECT pid FROM pg_stat_replication")) == 0 })
	p.stop()

	s.useSSLMode("verify-ca")
	s.start("run").awaitSourceState("tailing")
	s.insert(3, 2)
	s.awaitPublished()
}
