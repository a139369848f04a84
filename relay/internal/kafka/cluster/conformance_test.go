package cluster_test

import (
	"testing"
	"time"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/relaytest"
)

func TestSink_ConformanceFake(t *testing.T) {
	t.Parallel()
	c := kafkatest.Cluster(t)
	h := harness(c.ListenAddrs()[0])
	h.Stall = func(_ *testing.T, topic string) func() { return kafkatest.Stall(c, topic) }
	relaytest.RunSink(t, h)
}

// A real broker cannot be made to stall one topic, so those cases run only in process.
func TestSink_ConformanceReal(t *testing.T) {
	t.Parallel()
	relaytest.RunSink(t, harness(kafkatest.RealBroker(t)))
}

func harness(seed string) relaytest.SinkHarness {
	h := kafkatest.Harness(seed)
	h.Open = func(t *testing.T, wait time.Duration) event.Writer {
		return open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{ResponseTimeout: wait})
	}
	return h
}
