package lanes

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/delay"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// The first copy of a request arrives after its retry was answered: after a small transaction, or just before its end.
func TestCommitter_DelayedCommitCannotHideInlineProgress(t *testing.T) {
	t.Parallel()
	for name, keys := range map[string][]kmsg.Key{
		"the offsets": {kmsg.OffsetCommit, kmsg.TxnOffsetCommit},
		"the end":     {kmsg.EndTxn},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kafkatest.EachBroker(t, func(t *testing.T, seed string) {
				late := &delay.Proxy{}
				late.Hold(keys...)
				k := kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a")
				g := startGroup(t, seed, control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 1, Flows: 1}, k, conn.Options{Dial: late.Dial})
				kafkatest.Until(t, "the lane is owned", func() bool { return g.owns(0) })
				needsV2(t, g.Group)
				topic := kafkatest.NewTopic(t, seed, 1, nil)
				var atEnd atomic.Pointer[func()]
				sending := &kafkatest.Tap{Fault: func(key int16) kafkatest.Fault {
					if do := atEnd.Load(); do != nil && key == kmsg.EndTxn.Int16() {
						(*do)()
					}
					return kafkatest.Pass
				}}
				s := openTx(t, seed, g, conn.Options{Dial: sending.Dial})
				listed := func() int { return len(stableOffset(t, g.topic).Metadata.Inline) }

				kafkatest.Until(t, "the commit that names the owner is held", late.Holding)
				kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "1", 0)))
				require.Equal(t, 1, listed())
				require.NoError(t, late.Deliver(t.Context()))
				require.Equal(t, 1, listed(), "after the end")

				late.Hold(keys...)
				k.Lock()
				k.Lows[0] = "5"
				k.Unlock()
				g.refreshLows([]int32{0})
				g.committer.commitChanged(t.Context(), []int32{0})
				require.True(t, late.Holding(), "the commit of the low watermark is held")
				deliver := func() { assert.NoError(t, late.Deliver(t.Context())) }
				atEnd.Store(&deliver)
				kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "2", 0)))
				require.False(t, late.Holding())
				require.Equal(t, 2, listed(), "before the end")
				for _, records := range kafkatest.CommittedRecords(t, seed, g.topic.Name) {
					require.Empty(t, records, "no progress record was written")
				}
			})
		})
	}
}

func TestCommitter_DelayedCommitCannotReplaceTheNextUnderV1(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		var next atomic.Bool
		proxy := &delay.Proxy{}
		proxy.Before = func(key kmsg.Key, _ []byte) {
			if key == kmsg.EndTxn && next.Load() {
				assert.NoError(t, proxy.Deliver(t.Context()))
			}
		}
		g := newGroup(t, seed, control.Options{Outbox: kafkatest.GroupName(), Relay: "a", Table: "t", Lanes: 1, Flows: 1, TransactionsV1: true}, conn.Options{Dial: proxy.Dial})
		require.NoError(t, g.prepare(t.Context()))
		commit := func(offset int64) {
			require.NoError(t, g.committer.finalize(t.Context()))
			require.NoError(t, g.committer.send(t.Context(), control.NoMember, map[int32]control.Commit{0: {Offset: offset}}))
		}
		proxy.Hold(kmsg.TxnOffsetCommit)
		commit(1)
		require.True(t, proxy.Holding())
		next.Store(true)
		commit(2)
		require.EqualValues(t, 2, stableOffset(t, g.topic).Offset)
	})
}

func TestCommitter_RetiresMarkedProgressOfIdleLanes(t *testing.T) {
	t.Parallel()
	kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) {
		o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 1, Flows: 1}
		a := startIn(t, p, o, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a"), conn.Options{})
		kafkatest.Until(t, "a has the lane", func() bool { return a.owns(0) })
		s := openTx(t, p.Seed, a, conn.Options{})
		kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(kafkatest.NewTopic(t, p.Seed, 1, nil), "k", "v", 0))))
		kafkatest.Until(t, "the progress is retired", func() bool {
			a.Ownership.update(func(l *ledger) { l.writtenAt = time.Now().Add(-time.Second) }, 0) // That is too recent for the periodic commit.
			stored, err := a.topic.FetchOffsets(t.Context(), []int32{0}, true)
			return err == nil && len(stored) == 1 && len(stored[0].Metadata.Inline) == 0 && stored[0].Offset == a.Ownership.Offset(0).Offset
		})
	})
}
