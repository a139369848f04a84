package binding

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/broker/conn"
	"github.com/postrider/postrider/relay/internal/broker/control"
	"github.com/postrider/postrider/relay/internal/broker/settings"
	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

func newGuard(t *testing.T, seed, table string) *Guard {
	t.Helper()
	return New(control.New(connect(t, seed, conn.Options{}), control.Options{Outbox: "shop", Relay: "a", Table: table, Lanes: 1}), nil)
}

func TestLedger_StoresTheBindingWithoutTheGroup(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.FindCoordinator}, Err: kerr.GroupAuthorizationFailed, Count: -1})
	l := newGuard(t, k.ListenAddrs()[0], "t").site.Ledger
	b, err := l.Load(t.Context())
	require.NoError(t, err)
	require.Zero(t, b, "the name is free")

	require.NoError(t, l.Save(t.Context(), position.Binding{Table: "t", NoLanes: true}))
	b, err = l.Load(t.Context())
	require.NoError(t, err)
	require.Equal(t, position.Binding{Relay: "a", Table: "t", NoLanes: true}, b)
	require.ErrorContains(t, l.Refuse(b), "belongs to t (relay a) on a server at another address")
}

func TestGuard_BindingWithoutLanesDoesNotReserveTheName(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	g := newGuard(t, seed, "mine")
	require.NoError(t, g.topic.Prepare(t.Context()))
	require.NoError(t, g.write(t.Context(), position.Binding{Table: "other", NoLanes: true}))
	require.NoError(t, g.Check(t.Context()))
	require.NoError(t, g.write(t.Context(), position.Binding{Table: "other"}))
	require.ErrorContains(t, g.Check(t.Context()), "belongs to other")
}

// connect returns a Conn that is closed with the test. more holds pairs of property and value.
func connect(t testing.TB, seed string, o conn.Options, more ...string) *conn.Conn {
	t.Helper()
	cfg, problems, _ := settings.Parse(kafkatest.Properties(seed, more...))
	require.Empty(t, problems)
	c, err := conn.New(cfg, nil, o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}
