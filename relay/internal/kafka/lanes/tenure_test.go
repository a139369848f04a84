package lanes

import (
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

func TestTenure_EndsWhenTheLaneIsLostAndRegainedDuringACommit(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic, wire := kafkatest.NewTopic(t, seed, 1, nil), kafkatest.NewKeyTap()
		g := startGroup(t, seed, control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 2, Flows: 1}, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a"), conn.Options{})
		tenure, err := g.Ownership.AwaitTenure(kafkatest.Context(t), progress.FirstLane, func() {})
		require.NoError(t, err)
		term := openTx(t, seed, g, conn.Options{Dial: wire.Dial}).Term(tenure)
		kafkatest.CommitThroughOutages(t, term, topic, 0)
		wire.On(int16(kmsg.Produce), func() {
			g.Ownership.mu.Lock()
			defer g.Ownership.mu.Unlock()
			g.Ownership.lane(progress.FirstLane).ledger = &ledger{} // Each takeover starts a new one.
		})
		_, err = term.Commit(t.Context(), []event.Record{kafkatest.Record(topic, "k0", "1")}, []byte("1"))
		require.ErrorIs(t, err, cdc.ErrFenced)
		kafkatest.RequireCheckpoint(t, term, "0")
		kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 1)
	})
}
