package overview

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/ops"
)

func TestConsumerLag_IgnoresTrailingMarkersAndOtherTopics(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	broker, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders", "other"))
	require.NoError(t, err)
	defer broker.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.TransactionalID("relay"), kgo.TransactionTimeout(5*time.Minute))
	require.NoError(t, err)
	defer client.Close()

	records := []*kgo.Record{{Topic: "orders"}, {Topic: "orders"}, {Topic: "other"}}
	require.NoError(t, client.BeginTransaction())
	require.NoError(t, client.ProduceSync(ctx, records...).FirstErr())
	require.NoError(t, client.EndTransaction(ctx, kgo.TryCommit))
	for i, group := range []string{"slow", "current", "unrelated"} {
		require.NoError(t, kadm.NewClient(client).CommitAllOffsets(ctx, group, kadm.OffsetsFromRecords(*records[i])))
	}

	require.EventuallyWithT(t, func(t *assert.CollectT) {
		groups, err := ops.NewGroups(nil).Current(ctx, client, time.Time{}, []string{"orders"}, nil)
		require.NoError(t, err)
		require.Equal(t, Consumers{Groups: []GroupLag{
			{Group: "slow", State: "Empty", Topic: "orders", Lag: 2},
			{Group: "current", State: "Empty", Topic: "orders"},
		}}, consumerLag(ctx, client, &ops.Refusals{}, groups))
	}, time.Minute, 50*time.Millisecond)
}
