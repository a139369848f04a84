package control

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

func TestMembers_WaitForANewClustersCoordinator(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t)
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.FindCoordinator}, Err: kerr.CoordinatorNotAvailable, Count: 2})
	client, err := kgo.NewClient(kgo.SeedBrokers(k.ListenAddrs()...), kgo.RequestRetries(0))
	require.NoError(t, err)
	defer client.Close()
	members, err := describeMembers(t.Context(), client, "g")
	require.NoError(t, err)
	require.Empty(t, members)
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
