package control

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestChooseProtocol_FollowsTheBrokersVersions(t *testing.T) {
	t.Parallel()
	const impossible = "impossible on this cluster: a broker does not support ListTransactions v0"
	for name, c := range map[string]struct {
		versions       *kversion.Versions
		auto, explicit string // the protocol, or part of the error
	}{
		"4.0":        {kversion.V4_0_0(), "v2", "v1"},
		"3.9":        {kversion.V3_9_0(), "v1", "v1"},
		"3.7":        {kversion.V3_7_0(), "v1", "v1"},
		"3.6":        {kversion.V3_6_0(), "set relay.transaction_protocol: v1", "v1"},
		"3.0":        {kversion.V3_0_0(), "untested on this cluster: a broker does not support AddPartitionsToTxn v4", "v1"},
		"2.8":        {kversion.V2_8_0(), impossible, impossible},
		"redpanda.1": {kversion.V3_9_0(), "it runs Redpanda", "v1"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			seed := kafkatest.Cluster(t, kfake.MaxVersions(c.versions), kfake.ClusterID(name)).ListenAddrs()[0]
			for explicit, want := range map[bool]string{false: c.auto, true: c.explicit} {
				topic := New(connect(t, seed, conn.Options{}), Options{Outbox: "shop", Table: "t", Lanes: 1, Flows: 1, TransactionsV1: explicit})
				err := topic.ChooseProtocol(t.Context())
				if p := Protocol(want); p == V1 || p == V2 {
					require.NoError(t, err)
					require.Equal(t, p, topic.Protocol())
					_, err = topic.InitProducer(t.Context(), topic.Conn.Client().Client, topic.TransactionalID(OffsetsID))
					require.NoError(t, err)
				} else {
					require.ErrorContains(t, err, want)
					require.Equal(t, diagnosis.Usage, diagnosis.As(err).Kind)
				}
			}
		})
	}
}
