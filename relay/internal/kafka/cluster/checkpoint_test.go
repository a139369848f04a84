package cluster_test

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestWriteCheckpoint_IsIndependentOfTheLimitOnProgressRecords(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t, kfake.SeedTopics(1, "shop.postrider")).ListenAddrs()[0]
	for requestSize, size := range map[string]int{"100000": 10, "1000000": progress.MaxRecord + 1} {
		cfg, want := clustertest.Access(t, kafkatest.Properties(seed, "max.request.size", requestSize)), bytes.Repeat([]byte("x"), size)
		require.NoError(t, clustertest.Topic(t, cfg, "shop").WriteCheckpoint(t.Context(), want))
		got, err := clustertest.Topic(t, cfg, "shop").ReadCheckpoint(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, got)
	}
}
