package binlog

import (
	"io"
	"net"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/tier"
)

func TestWatch_serves_several_relays_in_any_binlog_format(t *testing.T) {
	onBoth(t, func(r *rig) {
		first, firstEnded := r.watch(r.open())
		second, secondEnded := r.watch(r.open())
		for _, setting := range []string{"binlog_row_image = MINIMAL", "binlog_format = STATEMENT"} {
			r.exec("SET "+setting, add(setting))
			r.await(first, firstEnded)
			r.await(second, secondEnded)
		}
	})
}

func TestWatch_names_missing_and_revoked_privileges(t *testing.T) {
	onBoth(t, func(r *rig) {
		r.exec("CREATE USER "+r.name+" IDENTIFIED BY 'p@ss/secret'", "GRANT SELECT ON outbox TO "+r.name)
		r.atEnd("DROP USER " + r.name)
		r.url.User = url.UserPassword(r.name, "p@ss/secret")
		l := r.open()
		r.fix(l.Watch(r.ctx, nil, nil), "REPLICATION CLIENT", "REPLICATION SLAVE")
		_, ended := r.watch(l)
		r.exec("REVOKE REPLICATION SLAVE ON *.* FROM " + r.name)
		r.fix(<-ended, "REPLICATION SLAVE")
		_, p := r.snapshot(l)
		r.exec(add("a"))
		r.expect(l, p, "a")
	})
}

type lossyWriter struct {
	io.Writer
	drop *atomic.Bool
}

func (w lossyWriter) Write(b []byte) (int, error) {
	if w.drop.Load() {
		return len(b), nil
	}
	return w.Writer.Write(b)
}

func TestWatch_notices_a_silent_connection(t *testing.T) {
	tier.Full(t)
	onBoth(t, func(r *rig) {
		proxy, err := new(net.ListenConfig).Listen(r.ctx, "tcp", "127.0.0.1:0")
		require.NoError(r, err)
		defer func() { _ = proxy.Close() }()
		var drop atomic.Bool
		go func(address string) {
			for {
				client, err := proxy.Accept()
				if err != nil {
					return
				}
				server, err := new(net.Dialer).DialContext(r.ctx, "tcp", address)
				if err != nil {
					return
				}
				go func() { _, _ = io.Copy(server, client); _ = server.Close() }()
				go func() { _, _ = io.Copy(lossyWriter{client, &drop}, server); _ = client.Close() }()
			}
		}(r.url.Host)
		r.url.Host = proxy.Addr().String()
		_, ended := r.watch(r.open())
		drop.Store(true)
		require.ErrorContains(r, <-ended, "i/o timeout")
	})
}
