package mysql

import (
	"crypto/tls"
	"encoding/pem"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	protocol "github.com/go-mysql-org/go-mysql/mysql"
	mock "github.com/go-mysql-org/go-mysql/server"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

// tokenServer requests the password in clear text, as IAM logins do, and answers every query with its version.
type tokenServer struct {
	mock.EmptyHandler
	version  string
	received atomic.Value
}

func (*tokenServer) UseDB(string) error   { return nil }
func (*tokenServer) Validate(string) bool { return true }

func (s *tokenServer) Authenticate(_ *mock.Conn, _ string, password []byte) error {
	s.received.Store(strings.TrimSuffix(string(password), "\x00"))
	return nil
}

func (s *tokenServer) HandleQuery(string) (*protocol.Result, error) {
	rows, err := protocol.BuildSimpleTextResultset(strings.Fields("version database user mode binlog format"), [][]any{{s.version, "shop", "app@%", "ANSI", 0, "ROW"}})
	return protocol.NewResult(rows), err
}

// start returns a URL to append parameters to, and the file with the server's certificate.
func (s *tokenServer) start(t *testing.T) (url, ca string) {
	issuer := httptest.NewTLSServer(nil)
	issuer.Close()
	ca = filepath.Join(t.TempDir(), "ca.pem")
	require.NoError(t, os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: issuer.Certificate().Raw}), 0o600))
	users := mock.NewInMemoryAuthenticationHandler(protocol.AUTH_CLEAR_PASSWORD)
	require.NoError(t, users.AddUser("app", "token"))
	server := mock.NewServerWithAuth(s.version, protocol.DEFAULT_COLLATION_ID, protocol.AUTH_NATIVE_PASSWORD, nil,
		&tls.Config{Certificates: issuer.TLS.Certificates}, s)
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			socket, err := listener.Accept()
			if err != nil {
				return
			}
			conn, err := server.NewCustomizedConn(socket, users, s)
			for err == nil {
				err = conn.HandleCommand()
			}
		}
	}()
	return "mysql://app:token@" + listener.Addr().String() + "/shop?connect_timeout=1m&", ca
}

func TestCleartextPasswordNeedsVerifiedTLS(t *testing.T) {
	t.Parallel()
	s := &tokenServer{version: "8.0.33"}
	url, ca := s.start(t)
	for _, options := range []string{"", "tls=false", "tls=skip-verify&tls_ca=" + ca} {
		_, err := OpenDB(t.Context(), url+options)
		require.ErrorContains(t, err, "requires verified TLS", options)
		require.Nil(t, s.received.Load(), options)
	}
	for _, options := range []string{"tls=true", "tls=verify-ca", "allowCleartextPasswords=1"} {
		db, err := OpenDB(t.Context(), url+options+"&tls_ca="+ca)
		require.NoError(t, err, options)
		require.NoError(t, db.Close())
		require.Equal(t, "token", s.received.Swap(""), options)
	}
}

func TestCleartextPasswordIsAllowedThroughALocalTunnel(t *testing.T) {
	t.Parallel()
	s := &tokenServer{version: "8.0.33"}
	url, _ := s.start(t)
	address, _, _ := strings.Cut(strings.TrimPrefix(url, "mysql://app:token@"), "/")
	for _, raw := range []string{url + "tls=false&allowCleartextPasswords=1", "app:token@tcp(" + address + ")/shop?allowCleartextPasswords=true"} {
		db, err := OpenDB(t.Context(), raw)
		require.NoError(t, err)
		require.NoError(t, db.Close())
		require.Equal(t, "token", s.received.Swap(""))
	}
	for place, want := range map[string]bool{
		"localhost/shop?": true, "[::1]/shop?": true, "db.example/shop?socket=/run/mysql.sock&": true,
		"db.example/shop?": false, "192.0.2.1/shop?tls=skip-verify&": false, "127.0.0.1,db.example/shop?": false, "127.0.0.1.example/shop?": false,
	} {
		c, _, err := parseHost("mysql://app@"+place+"allowCleartextPasswords=true", "")
		require.NoError(t, err)
		require.Equal(t, want, c.AllowCleartextPasswords, place)
	}
}

func TestConnectsWhileTheCAFileIsReplaced(t *testing.T) {
	t.Parallel()
	url, ca := (&tokenServer{version: "8.0.33"}).start(t)
	for range 2 {
		db, err := OpenDB(t.Context(), url+"tls_ca="+ca)
		require.NoError(t, err)
		require.NoError(t, db.Close())
		require.NoError(t, os.WriteFile(ca, nil, 0o600))
	}
}

func TestOldServerIsRefusedByVersion(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"5.7.44-log", "8.0.15", "10.5.27-MariaDB"} {
		url, ca := (&tokenServer{version: version}).start(t)
		db, err := OpenDB(t.Context(), url+"tls_ca="+ca)
		require.NoError(t, err, "the inbox works on older servers")
		require.NoError(t, db.Close())
		_, err = openWithDriver(t.Context(), event.StoreOptions{URL: url + "tls_ca=" + ca})
		require.ErrorContains(t, err, version+" is too old")
	}
}
