package kafka

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
)

func TestSink_CreatedTopicIsNotReportedMissing(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	s := open(t, parsed(t, properties(cluster.ListenAddrs()[0])), Options{CreateTopics: CreateTopics{Partitions: 1}, UnknownTopicGrace: time.Hour})
	found := map[string]*topicInfo{}
	// The broker never lists the topic, so each wait runs out. Repeat until one has had a response.
	for wait := 100 * time.Millisecond; len(found) == 0 && wait < time.Hour; wait *= 2 {
		ctx, cancel := context.WithTimeout(t.Context(), wait)
		_ = s.awaitCreated(ctx, found, []string{"orders"})
		cancel()
	}
	require.Contains(t, found, "orders")
	require.Contains(t, found["orders"].failure.Text, "not ready yet")
	require.Zero(t, found["orders"].failure.Grace)
	require.NotContains(t, s.failure("orders", kerr.UnknownTopicOrPartition).Hint, "set relay.create_topics")
}
