package conn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestStretch_AllowsForAQuotaThatAnotherConnHasMet(t *testing.T) {
	t.Parallel()
	cfg, problems, _ := settings.Parse(kafkatest.Properties(kafkatest.Cluster(t).ListenAddrs()[0]))
	require.Empty(t, problems)
	open := func(network *Network) *Conn {
		c, err := New(cfg, network, Options{})
		require.NoError(t, err)
		t.Cleanup(c.Close)
		return c
	}
	group, unrelated := open(nil), open(nil)
	sink := open(group.Network)
	require.Equal(t, time.Second, sink.Stretch(time.Second))

	group.throttle.OnBrokerThrottle(kgo.BrokerMetadata{}, time.Minute, true)
	require.Equal(t, 5*time.Second, sink.Stretch(time.Second))
	require.Zero(t, sink.ThrottledAfter(time.Now()), "a broker pauses only the connection that it has answered")
	require.Equal(t, time.Second, unrelated.Stretch(time.Second))
	require.True(t, sink.Network.ThrottledSince(time.Now()))
	require.False(t, sink.Network.ThrottledSince(time.Now().Add(time.Minute)))
	require.False(t, unrelated.Network.ThrottledSince(time.Now()))
}
