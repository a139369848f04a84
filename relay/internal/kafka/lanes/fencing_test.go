package lanes

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/kafka/progress"
	"github.com/postrider/postrider/relay/internal/kafka/txn"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// The broker rejects the generation, or the member epoch, of a relay that does not know that it has lost its lanes.
func TestFencing_FormerOwnerCannotCommit(t *testing.T) {
	t.Parallel()
	kafkatest.EachGroupProtocol(t, func(t *testing.T, p kafkatest.GroupEnv) {
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: p.Name, Table: "t", Lanes: 2, Flows: 1}
		topic := kafkatest.NewTopic(t, p.Seed, 1, nil)
		a, b := kafkatest.NewKeeper(t, nil, "a"), kafkatest.NewKeeper(t, nil, "b")
		a.Owners, b.Owners = kafkatest.NewOwners(), all
		route := &kafkatest.Route{}
		paused := startIn(t, p, o, a, conn.Options{Dial: route.Dial})
		kafkatest.Until(t, "a has all", func() bool { return paused.owns(0) && paused.owns(1) })
		old := openTx(t, p.Seed, paused, conn.Options{})
		kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, old, kafkatest.Row(topic, "k", "a's first", 0))))
		// The process pauses between checking its lanes and committing, so the group evicts it.
		route.Drop(true)
		stuck := paused.membership()
		next := startIn(t, p, o, b, conn.Options{})
		kafkatest.Until(t, "b has all", func() bool { return next.owns(0) && next.owns(1) })
		kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, openTx(t, p.Seed, next, conn.Options{}), kafkatest.Row(topic, "k", "b's first", 0))))
		for _, r := range kafkatest.SendNow(t, openFlow(t, p.Seed, paused.topic, &zombie{Ownership: paused.Ownership, member: stuck}, 0, conn.Options{}), kafkatest.Row(topic, "k", "a's second", 0)) {
			require.NotNil(t, r.Failure)
		}
		var seen []string
		for _, r := range kafkatest.ReadCommitted(t, p.Seed, topic)[0] {
			seen = append(seen, string(r.Value))
		}
		require.Equal(t, []string{"a's first", "b's first"}, seen)
		route.Drop(false)
	})
}

// A relay can die with an open transaction after its lanes have moved on. Readers wait only until the next rebalance.
func TestFencing_EndsTransactionsThatNoOffsetNames(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 2, Flows: 1}
		all := kafkatest.NewOwners()
		startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "a"), conn.Options{})
		kafkatest.Until(t, "a has all", func() bool { return all.Count("a") == 2 })
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		gone, err := kgo.NewClient(kgo.SeedBrokers(seed), kgo.TransactionalID(o.Outbox+".postrider/gone-12345678/0/1"), kgo.TransactionTimeout(10*time.Minute))
		require.NoError(t, err)
		t.Cleanup(gone.Close)
		require.NoError(t, gone.BeginTransaction())
		require.NoError(t, gone.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr())
		readable := func() bool {
			ends, err := kafkatest.Admin(t, seed).ListCommittedOffsets(t.Context(), topic)
			end, _ := ends.Lookup(topic, 0)
			return err == nil && end.Err == nil && end.Offset > 0
		}
		require.False(t, readable())
		startGroup(t, seed, o, kafkatest.NewKeeper(t, all, "b"), conn.Options{})
		kafkatest.Until(t, "the transaction is ended", readable)
	})
}

// The transaction's timeout is far beyond the hang limit, so only fencing can end it in time.
func TestFencing_TakeoverUnblocksReaders(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		o := control.Options{Outbox: kafkatest.GroupName(), Table: "t", Lanes: 2, Flows: 1, SessionTimeout: 6 * time.Second}
		route := &kafkatest.Route{}
		a := kafkatest.NewKeeper(t, kafkatest.NewOwners(), "a")
		silent := startGroup(t, seed, o, a, conn.Options{Dial: route.Dial})
		kafkatest.Until(t, "a has all", func() bool { return silent.owns(0) && silent.owns(1) })
		left := kafkatest.Client(t, seed, kgo.TransactionalID(silent.topic.TransactionalID("0/99")), kgo.TransactionTimeout(10*time.Minute))
		require.NoError(t, left.BeginTransaction())
		require.NoError(t, left.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("open")}).FirstErr())
		route.Drop(true)
		heir := startGroup(t, seed, o, kafkatest.NewKeeper(t, kafkatest.NewOwners(), "b"), conn.Options{})
		kafkatest.Until(t, "b has all", func() bool { return heir.owns(0) && heir.owns(1) })
		require.Empty(t, kafkatest.CommittedRecords(t, seed, topic)[0])
		route.Drop(false)
	})
}

// Copies of one pod have the same name and configuration, but must have different transactional ids.
func TestFencing_RelaysWithOneNameDoNotFenceEachOther(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 2, nil)
		all := kafkatest.NewOwners()
		o := control.Options{Outbox: kafkatest.GroupName(), Relay: "relay", Table: "t", Lanes: 4, Flows: 1}
		const writes = 20
		var groups []*running
		for _, name := range []string{"a", "b"} {
			groups = append(groups, startGroup(t, seed, o, kafkatest.NewKeeper(t, all, name), conn.Options{}))
		}
		kafkatest.Until(t, "both have half", func() bool {
			return all.Count("a") == 2 && all.Count("b") == 2 && groups[0].Ownership.Settled() && groups[1].Ownership.Settled()
		})
		require.NotEqual(t, groups[0].topic.Run, groups[1].topic.Run)
		done := make(chan error, len(groups))
		for _, g := range groups {
			s := openTx(t, seed, g, conn.Options{})
			go func() { done <- writeOwn(t.Context(), s, g, topic, writes) }()
		}
		for range groups {
			require.NoError(t, <-done)
		}
		kafkatest.RequireCounters(t, kafkatest.ReadCommitted(t, seed, topic), 4, writes)
		of := map[string]string{} // the owner of each transactional id
		for lane, records := range kafkatest.CommittedRecords(t, seed, groups[0].topic.Name) {
			for _, r := range records {
				id := string(progress.Header(r, progress.TransactionHeader))
				if of[id] == "" {
					of[id] = all.Owner(int32(lane))
				}
				require.Equal(t, all.Owner(int32(lane)), of[id], "%s is of one relay", id)
			}
		}
		require.LessOrEqual(t, len(of), 2*txn.Slots, "a fenced producer would have taken a new id")
	})
}

// writeOwn writes a counter to each lane that the relay owns.
func writeOwn(ctx context.Context, s *txn.Producer, g *running, topic string, writes int) error {
	for n := range writes {
		var recs []event.Record
		for lane := range int32(4) {
			if g.Ownership.Owns(lane) {
				recs = append(recs, kafkatest.Row(topic, fmt.Sprint("lane-", lane), fmt.Sprint(n), lane))
			}
		}
		p := kafkatest.Begin(ctx, s, recs...)
		for i := range recs {
			r := p.Result(i)
			if r.Failure != nil {
				return fmt.Errorf("write %d: %w", n, r.Failure)
			}
			if r.Marked == nil {
				return fmt.Errorf("write %d: the sink was closed", n)
			}
			r.Marked()
		}
	}
	return nil
}

// zombie holds on to a membership, and to every lane, until the broker rejects it.
type zombie struct {
	*Ownership
	member   control.Member
	rejected atomic.Bool
}

func (z *zombie) Owns(int32) bool                           { return !z.rejected.Load() }
func (z *zombie) Rejected(control.Member)                   { z.rejected.Store(true) }
func (z *zombie) AwaitOwned(context.Context, []int32) error { return nil }

func (z *zombie) Offset(lane int32) control.Commit {
	return control.Commit{Metadata: z.Ownership.Offset(lane).Metadata}
}

func (z *zombie) AwaitMember(context.Context, []int32) (control.Member, error) {
	if z.rejected.Load() {
		return z.member, control.ErrNotOwner
	}
	return z.member, nil
}
