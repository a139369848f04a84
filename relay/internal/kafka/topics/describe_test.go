package topics

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

func TestCache_CreatedTopicIsNotReportedMissing(t *testing.T) {
	t.Parallel()
	c := connect(t, kafkatest.Cluster(t).ListenAddrs()[0], conn.Options{CreateTopics: conn.CreateTopics{Partitions: 1}, UnknownTopicGrace: time.Hour})
	s := NewCache(c)
	found := map[string]*Info{}
	// The broker never lists the topic, so each wait runs out. Repeat until one has had a response.
	for wait := 100 * time.Millisecond; len(found) == 0 && wait < time.Hour; wait *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		_ = s.awaitCreated(ctx, found, []string{"orders"})
		cancel()
	}
	require.Contains(t, found, "orders")
	require.Contains(t, found["orders"].Failure.Text, "not ready yet")
	require.Zero(t, found["orders"].Failure.Grace)
	require.NotContains(t, c.Failure("orders", kerr.UnknownTopicOrPartition).Hint.String(), "set relay.create_topics")
}

func TestCache_OneTopicWithoutDescribeConfigsHidesNoOthersSettings(t *testing.T) {
	t.Parallel()
	cluster := kafkatest.Cluster(t, kfake.SeedTopics(1, "orders", "secret"))
	seed := cluster.ListenAddrs()[0]
	kafkatest.SetTopicConfig(t, seed, "orders", "max.message.bytes", "5000000")
	cluster.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.DescribeConfigs}, Resource: "secret", Err: kerr.TopicAuthorizationFailed, Count: -1})
	found, err := NewCache(connect(t, seed, conn.Options{})).Describe(t.Context(), []string{"orders", "secret"})
	require.NoError(t, err)
	require.Len(t, found, 2)
	for _, info := range found {
		if info.Name == "secret" {
			require.ErrorIs(t, info.ConfigErr, kerr.TopicAuthorizationFailed)
		} else {
			require.NoError(t, info.ConfigErr)
			require.Equal(t, 5_000_000, info.MaxBytes)
		}
	}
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
