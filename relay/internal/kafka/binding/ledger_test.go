package binding

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/source/lineage"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

func newGuard(t *testing.T, seed, table string) *Guard {
	t.Helper()
	return New(control.New(connect(t, seed, conn.Options{}), control.Options{Outbox: "shop", Relay: "a", Table: table, Lanes: 1}), lineage.NewSite(table, lineage.Options{Outbox: "shop"}))
}

func TestWithoutLanes_KeepsEveryRelaysAddressWithoutTheGroup(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.FindCoordinator}, Err: kerr.GroupAuthorizationFailed, Count: -1})
	first, second := guardAt(t, k.ListenAddrs()[0], "first", true), guardAt(t, k.ListenAddrs()[0], "second", true)
	require.NoError(t, first.WithoutLanes().Admit(t.Context()))
	require.NoError(t, second.WithoutLanes().Admit(t.Context()))
	requireBoth := func() {
		b, err := first.loadRecord(t.Context())
		require.NoError(t, err)
		require.True(t, first.site.Addresses.In(b.Origin.Addresses))
		require.True(t, second.site.Addresses.In(b.Origin.Addresses))
	}
	requireBoth()

	_, err := first.write(t.Context(), first.Current())
	require.NoError(t, err, "it has read the record before the second relay wrote")
	second.save(t.Context(), time.Minute)
	requireBoth()
}

func TestGuard_BindingWithoutLanesDoesNotReserveTheName(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	g := newGuard(t, seed, "mine")
	require.NoError(t, g.topic.Prepare(t.Context()))
	_, err := g.write(t.Context(), lineage.Binding{Table: "other", NoLanes: true})
	require.NoError(t, err)
	require.NoError(t, g.Check(t.Context()))
	_, err = g.write(t.Context(), lineage.Binding{Table: "other"})
	require.NoError(t, err)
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
