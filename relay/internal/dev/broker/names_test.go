package broker

import (
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTopicsThatDifferOnlyByCaseAreRefused(t *testing.T) {
	t.Parallel()
	first := start(t, t.TempDir())
	created, err := kadm.NewClient(first.client()).CreateTopics(t.Context(), 1, 1, nil, "Order", "ORDER", "Orders")
	require.NoError(t, err)
	require.NoError(t, created["Order"].Err)
	require.NoError(t, created["Orders"].Err)
	require.ErrorIs(t, created["ORDER"].Err, kerr.InvalidTopicException)

	r := start(t, first.killed())
	produce := func(topic string) error {
		return r.client().ProduceSync(t.Context(), &kgo.Record{Topic: topic}).FirstErr()
	}
	require.ErrorIs(t, produce("order"), kerr.InvalidTopicException)
	require.NoError(t, produce("Order"))
	_, err = kadm.NewClient(r.client()).DeleteTopic(t.Context(), "Order")
	require.NoError(t, err)
	require.NoError(t, produce("order"))
}

func TestWithoutADirectoryTransactionsCommitInMemory(t *testing.T) {
	t.Chdir(t.TempDir())
	listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	b, err := Start(t.Context(), "", listener, nil)
	require.NoError(t, err)
	client := (&running{b, t, "", listener.Addr().String()}).client(kgo.TransactionalID("p"))
	require.NoError(t, client.BeginTransaction())
	require.NoError(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr())
	require.NoError(t, client.EndTransaction(t.Context(), kgo.TryCommit))
	client.Close()
	b.Close()
	written, err := os.ReadDir(".")
	require.NoError(t, err)
	require.Empty(t, written)
}
