package postgres

import (
	"fmt"
	"net"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
)

// serveVersion imitates a primary of that version, as far as the login goes.
func serveVersion(conn net.Conn, version string) {
	defer conn.Close()
	b := pgproto3.NewBackend(conn, conn)
	_, err := b.ReceiveStartupMessage()
	b.Send(&pgproto3.AuthenticationOk{})
	b.Send(&pgproto3.ParameterStatus{Name: "server_version", Value: version})
	for err == nil {
		b.Send(&pgproto3.ReadyForQuery{TxStatus: 'I'})
		_ = b.Flush()
		_, err = b.Receive() // pg_is_in_recovery()
		b.Send(&pgproto3.RowDescription{Fields: make([]pgproto3.FieldDescription, 1)})
		b.Send(&pgproto3.DataRow{Values: [][]byte{{'f'}}})
		b.Send(&pgproto3.CommandComplete{})
	}
}

func TestOldServerIsRefusedByVersion(t *testing.T) {
	t.Parallel()
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer listener.Close()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go serveVersion(conn, "12.22")
		}
	}()
	url := "postgres://app@" + listener.Addr().String() + "/shop?sslmode=disable&connect_timeout=60"
	_, storeErr := openWithDriver(t.Context(), event.StoreOptions{URL: url})
	_, dbErr := OpenDB(t.Context(), url)
	require.NotContains(t, fmt.Sprint(dbErr), "too old", "the inbox works on older servers")
	_, logErr := LogAccess(t.Context(), url)
	for _, err := range []error{storeErr, logErr} {
		require.ErrorContains(t, err, "PostgreSQL 12.22 is too old")
		require.Equal(t, diagnosis.Usage, diagnosis.As(err).Kind)
	}
}
