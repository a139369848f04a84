package deadletters

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/tests/clustertest"
)

func TestWriter_UsesConfiguredTransactionTimeout(t *testing.T) {
	t.Parallel()
	at := inProcess(t)
	for want, properties := range map[time.Duration]map[string]string{time.Minute: {}, 15 * time.Second: {"transaction.timeout.ms": "15000"}} {
		properties["bootstrap.servers"] = string(at)
		topic, err := New(clustertest.Access(t, properties), "points.dead")
		require.NoError(t, err)
		t.Cleanup(topic.Close)
		w, err := topic.begin(t.Context())
		require.NoError(t, err)
		t.Cleanup(w.close)
		require.Equal(t, want, w.c.OptValue(kgo.TransactionTimeout))
	}
}
