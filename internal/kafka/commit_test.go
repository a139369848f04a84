package kafka

import (
	"context"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A rebalance can take a partition while a shutdown waits for its handlers. A late commit would undo the new owner's.
func TestCommit_LeavesOutAPartitionThatWasRevokedMeanwhile(t *testing.T) {
	t.Parallel()
	for _, owned := range []bool{true, false} {
		// The client is in no group, so every commit that is tried shows as a failure.
		client, err := kgo.NewClient(kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }))
		if err != nil {
			t.Fatal(err)
		}
		m := newQuiet(Config{})
		m.work = t.Context()
		m.client.Store(client)
		p := newPartition(m, TopicPartition{"orders", 0})
		if p.backlog.StartAt(26); owned {
			m.parts[p.At] = p
		}
		m.commit(t.Context(), []*Partition{p})
		client.Close()
		if tried := m.Health.Count(problemOffsets) > 0; tried != owned {
			t.Errorf("owned: %t, but committed: %t", owned, tried)
		}
	}
}
