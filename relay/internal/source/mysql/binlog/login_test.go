package binlog

import (
	"context"
	"errors"
	"net"
	"strings"
	"testing"
	"time"

	gomysql "github.com/go-mysql-org/go-mysql/mysql"
	mock "github.com/go-mysql-org/go-mysql/server"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
)

// tokenLogin requests the password in clear text, as IAM logins do.
type tokenLogin chan string

func (tokenLogin) Validate(string) bool { return true }

func (l tokenLogin) Authenticate(_ *mock.Conn, _ string, password []byte) error {
	l <- strings.TrimSuffix(string(password), "\x00")
	return errors.New("the test ends here")
}

func TestReplicationConnectionSendsACleartextToken(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	users, received := mock.NewInMemoryAuthenticationHandler(gomysql.AUTH_CLEAR_PASSWORD), make(tokenLogin, 1)
	require.NoError(t, users.AddUser("app", "token"))
	go func() {
		defer close(received)
		if socket, err := listener.Accept(); err == nil {
			server := mock.NewServerWithAuth("8.0.33", gomysql.DEFAULT_COLLATION_ID, gomysql.AUTH_NATIVE_PASSWORD, nil, nil, received)
			_, _ = server.NewCustomizedConn(socket, users, mock.EmptyHandler{})
		}
	}()
	l := &log{table: &sqlstore.LogTable{Net: "tcp", Addr: listener.Addr().String(), Dial: func(ctx context.Context) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", listener.Addr().String())
	}}}
	_, err = l.connect(t.Context(), "app", "token", nil, time.Minute, nil)
	require.Error(t, err)
	require.Equal(t, "token", <-received)
}
