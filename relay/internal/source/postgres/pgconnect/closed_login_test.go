package pgconnect

import (
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"
)

// closingServer has no TLS, and ends each connection once it has read the startup message.
func closingServer(t *testing.T, reset bool) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			var size uint32
			_ = binary.Read(conn, binary.BigEndian, &size)
			_, _ = io.CopyN(io.Discard, conn, int64(size)-4)
			if size == 8 { // a request for TLS
				_, _ = conn.Write([]byte("N"))
			} else if reset {
				_ = conn.(*net.TCPConn).SetLinger(0)
			}
			_ = conn.Close()
		}
	}()
	return listener.Addr().String()
}

func TestExplain_BlamesTLSOnlyIfTheURLRequiresIt(t *testing.T) {
	const closed, needsTLS = "closed the connection during the login", "which database.url requires"
	one, other := closingServer(t, false), closingServer(t, true)
	for _, hosts := range []string{one, other, one + "," + other} {
		for query, want := range map[string]string{"": closed, "sslmode=prefer": closed, "sslmode=allow": closed, "sslmode=disable": closed,
			"sslmode=require": needsTLS, "sslmode=verify-full": needsTLS} {
			url := "postgres://app@" + hosts + "/shop?" + query
			config, err := pgx.ParseConfig(url)
			require.NoError(t, err)
			_, err = pgx.ConnectConfig(t.Context(), config)
			require.ErrorContains(t, Explain(url, config, err), want, url)
			if want == closed {
				require.NotContains(t, Explain(url, config, err).Error(), "TLS", url)
			}
		}
	}
}
