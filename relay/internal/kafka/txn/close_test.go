package txn

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Nothing is reported afterwards or committed. Close also aborts the transaction, but only if the broker is quick, so that
// is tested in virtual time, in package sim.
func TestClose_AbandonsAStuckWrite(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		for _, stage := range []kmsg.Key{kmsg.InitProducerID, kmsg.AddPartitionsToTxn, kmsg.Produce, kmsg.TxnOffsetCommit, kmsg.EndTxn} {
			t.Run(kmsg.NameForKey(int16(stage)), func(t *testing.T) {
				t.Parallel()
				topic := kafkatest.NewTopic(t, seed, 1, nil)
				wire := kafkatest.NewKeyTap()
				lanes := newLanes(t, seed, 1)
				s := openTx(t, seed, lanes, conn.Options{Dial: wire.Dial}, noTimeout...)
				kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "0", 0))))
				wire.Set(int16(stage), kafkatest.DropRequest, 1000)
				written := make(chan *kafkatest.Write)
				next := kafkatest.Row(topic, "k", "1", 0)
				if stage == kmsg.AddPartitionsToTxn {
					next.Row = kafkatest.LongRowID // Small transactions skip this request.
				}
				go func() { written <- kafkatest.Begin(t.Context(), s, next) }()
				<-wire.Hit
				s.mu.Lock()
				stuck := s.current
				s.mu.Unlock()
				ctx, cancel := context.WithCancel(t.Context())
				cancel()
				err := s.Close(ctx)
				require.ErrorContains(t, err, "1 records are unacknowledged")
				p := <-written
				require.Zero(t, p.Reported())
				require.NoError(t, s.Close(t.Context()))
				require.Zero(t, kafkatest.Begin(t.Context(), s, kafkatest.Row(topic, "k", "2", 0)).Reported())
				if id, begun := stuck.transactionalID.Load().(string); begun {
					other := openTx(t, seed, lanes, conn.Options{})
					kafkatest.Until(t, "the transaction has ended", func() bool { return other.fence(kafkatest.Context(t), id) == nil })
				}
				kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 1)
			})
		}
	})
}

func TestClose_WaitsForTheCurrentWriteAndAdmitsNoOther(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		g := newLanes(t, seed, 1)
		s := openTx(t, seed, g, conn.Options{})
		in, out := make(chan struct{}), make(chan struct{})
		g.set(func() { g.beforeOffsets = func(context.Context) error { close(in); <-out; return nil } })
		written := make(chan *kafkatest.Write)
		go func() { written <- kafkatest.Begin(t.Context(), s, kafkatest.Row(topic, "k", "0", 0)) }()
		<-in
		closed := make(chan error)
		go func() { closed <- s.Close(kafkatest.Context(t)) }()
		<-s.closing
		require.Zero(t, kafkatest.Begin(t.Context(), s, kafkatest.Row(topic, "k", "1", 0)).Reported())
		close(out)
		require.NoError(t, <-closed)
		require.Nil(t, (<-written).Result(0).Failure)
		kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 1)
	})
}

// Write returns at once. The open transaction is reported later, and a write that has not begun fails.
func TestWrite_FinishesItsTransactionAfterCancellation(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		g := newLanes(t, seed, 1)
		s := openTx(t, seed, g, conn.Options{})
		in, out := make(chan struct{}), make(chan struct{})
		g.set(func() { g.beforeOffsets = func(context.Context) error { close(in); <-out; return nil } })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { <-in; cancel() }()
		p := kafkatest.Begin(ctx, s, kafkatest.Row(topic, "k", "0", 0))
		require.Zero(t, p.Reported(), "its outcome is unknown")
		late := kafkatest.Begin(ctx, s, kafkatest.Row(topic, "k", "1", 0))
		require.Equal(t, conn.CodeCancelled, late.Result(0).Failure.Code)
		close(out)
		p.Await(t, 1)
		require.Nil(t, p.Result(0).Failure)
		kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 1)
	})
}
