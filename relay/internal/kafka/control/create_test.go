package control

import (
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// withLateBroker returns a topic on three brokers. The last broker denies the topic's existence while the counter is positive.
func withLateBroker(t *testing.T, denials int32) (*Topic, *atomic.Int32) {
	cluster := kafkatest.Cluster(t, kfake.NumBrokers(3))
	topic := New(connect(t, cluster.ListenAddrs()[0], conn.Options{}), Options{Outbox: "shop", Table: "t", Lanes: 1, Flows: 1})
	empty, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), topic.Conn.Client())
	require.NoError(t, err)
	var left atomic.Int32
	left.Store(denials)
	cluster.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if cluster.CurrentNode() != 2 || len(req.(*kmsg.MetadataRequest).Topics) == 0 || left.Add(-1) < 0 {
			return nil, nil, false
		}
		resp := *empty
		resp.Topics = []kmsg.MetadataResponseTopic{{Topic: &topic.Name, ErrorCode: kerr.UnknownTopicOrPartition.Code}}
		return &resp, nil, true
	})
	return topic, &left
}

func TestPrepare_WaitsUntilEveryBrokerKnowsTheNewTopic(t *testing.T) {
	t.Parallel()
	topic, denials := withLateBroker(t, 5)
	require.NoError(t, topic.Prepare(t.Context()))
	require.Negative(t, denials.Load())
}

func TestOpen_IsNotStoppedByABrokerThatStaysBehind(t *testing.T) {
	t.Parallel()
	topic, _ := withLateBroker(t, 1<<30)
	require.NoError(t, topic.Open(t.Context()))
	require.NotZero(t, topic.ID())
}
