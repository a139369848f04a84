package binlog

import (
	"net/url"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/tests/testproxy"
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

func TestWatch_notices_a_silent_connection(t *testing.T) {
	tier.Full(t)
	onBoth(t, func(r *rig) {
		proxy := testproxy.New(r, r.url.Host, testproxy.Filter(nil))
		r.url.Host = proxy.Addr
		_, ended := r.watch(r.open())
		proxy.Each((*testproxy.Conn).Mute)
		require.ErrorContains(r, <-ended, "i/o timeout")
	})
}
