package binding

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/db/position"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// An at-least-once relay saves no progress itself, but it may follow a relay that did.
func TestAdmit_AtLeastOnceRelayRefusesProgressOfANewerRelease(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	g := newGuard(t, seed, "t")
	require.Zero(t, g.topic.Flows)
	require.NoError(t, g.topic.Prepare(t.Context()))
	require.NoError(t, g.write(t.Context(), position.Binding{Table: "t"}))
	listed := false
	g.site.Inherit = func(ctx context.Context, in position.Inheritance) (err error) {
		listed, err = in.Listed(ctx, "1")
		return err
	}
	require.NoError(t, g.Admit(t.Context()))
	require.True(t, listed, "the row is sent again, so it needs no search")

	newer := &kgo.Record{Topic: g.topic.Name, Key: []byte("0/0"), Value: []byte{7, 0, 0}}
	client := kafkatest.Client(t, seed, kgo.TransactionalID("newer"))
	require.NoError(t, client.BeginTransaction())
	require.NoError(t, client.ProduceSync(t.Context(), newer).FirstErr())
	require.NoError(t, client.EndTransaction(t.Context(), kgo.TryCommit))
	require.ErrorContains(t, g.Admit(t.Context()), "written by a newer version of the relay")
}
