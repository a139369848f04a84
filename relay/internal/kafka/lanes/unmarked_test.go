package lanes

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// rejectedWhileDraining is an engine whose table rejects the mark of one published row while a lane drains.
type rejectedWhileDraining struct {
	*kafkatest.Keeper
	row     event.SentRow
	drained atomic.Bool
}

func (k *rejectedWhileDraining) Give(ctx context.Context, lanes []int32) {
	k.Keeper.Give(ctx, lanes)
	k.drained.Store(true)
}

func (k *rejectedWhileDraining) Unmarked(int32) (rows []event.SentRow, version uint64, saved func()) {
	if !k.drained.Load() {
		return nil, 0, func() {}
	}
	return []event.SentRow{k.row}, 1, func() {}
}

// UnmarkedChanged never signals, because a handover must not depend on the background writer.
func (*rejectedWhileDraining) UnmarkedChanged() <-chan struct{} { return nil }

// With at-least-once delivery, a lane's events are sent before its takeover is complete.
func TestFailedTakeoverPassesOnTheRowsThatItCouldNotMark(t *testing.T) {
	t.Parallel()
	cluster := kafkatest.Cluster(t)
	cluster.ControlKey(int16(kmsg.OffsetCommit), func(r kmsg.Request) (kmsg.Response, error, bool) {
		request, _ := r.(*kmsg.OffsetCommitRequest)
		response, _ := r.ResponseKind().(*kmsg.OffsetCommitResponse)
		response.Topics = []kmsg.OffsetCommitResponseTopic{{Topic: request.Topics[0].Topic, TopicID: request.Topics[0].TopicID,
			Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.RebalanceInProgress.Code}}}}
		return response, nil, true
	})
	engine := &rejectedWhileDraining{
		Keeper: kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a"),
		row:    event.SentRow{Row: "7", Event: event.HashEvent("order-7"), Receipt: event.Receipt{Topic: "orders", Partition: 1, Offset: 19}},
	}
	g := newGroup(t, cluster.ListenAddrs()[0], control.Options{Outbox: kafkatest.GroupName(), Relay: "a", Table: "t", Lanes: 1}, conn.Options{})
	kafkatest.Join(t, func(ctx context.Context, _ event.LaneKeeper) error { return g.Run(ctx, engine) }, engine.Keeper)
	kafkatest.Until(t, "the second takeover is complete", func() bool { return len(g.Ownership.inPhase(owned)) == 1 })

	engine.Lock()
	defer engine.Unlock()
	require.Len(t, engine.Taken, 2)
	require.Equal(t, []event.SentRow{engine.row}, engine.Taken[1].Sent)
}
