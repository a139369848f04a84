package conn

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestMain(m *testing.M) { kafkatest.Main(m) }

func open(t *testing.T, props map[string]string, o Options) *Conn {
	t.Helper()
	cfg, problems, _ := settings.Parse(props)
	require.Empty(t, problems)
	c, err := New(cfg, nil, o)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

func TestClient_RetriesForeverWithAllAcks(t *testing.T) {
	t.Parallel()
	s := open(t, kafkatest.Properties("a:1", "request.timeout.ms", "8000"), Options{})
	c := s.Client().Client
	require.Equal(t, kgo.AllISRAcks(), c.OptValue(kgo.RequiredAcks))
	require.Equal(t, false, c.OptValue(kgo.DisableIdempotentWrite))
	require.Equal(t, time.Duration(0), c.OptValue(kgo.RecordDeliveryTimeout))
	require.Greater(t, c.OptValue(kgo.RecordRetries), int64(1<<40))
	require.Equal(t, 4*time.Second, c.OptValue(kgo.ProduceRequestTimeout))
	require.Equal(t, 4*time.Second, c.OptValue(kgo.RequestTimeoutOverhead))
}
