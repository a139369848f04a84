package txn

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/control"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// If the relay died with a transaction open before the offset named it, nobody would know whom to fence.
func TestOwnership_NothingIsSentBeforeTheLaneIsOwned(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		g := newLanes(t, seed, 1)
		s := openTx(t, seed, g, conn.Options{})
		in, stored := make(chan struct{}), make(chan struct{})
		g.set(func() { g.beforeRecords = func(context.Context) error { close(in); <-stored; return nil } })
		written := make(chan *kafkatest.Write)
		go func() { written <- kafkatest.Begin(t.Context(), s, kafkatest.Row(topic, "k", "0", 0)) }()
		<-in
		ends, err := kafkatest.Admin(t, seed).ListEndOffsets(t.Context(), topic)
		require.NoError(t, err)
		end, _ := ends.Lookup(topic, 0)
		require.Zero(t, end.Offset)
		close(stored)
		require.Nil(t, (<-written).Result(0).Failure)
	})
}

func TestOwnership_LaneLostBeforeTheRecordsIsFenced(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		g := newLanes(t, seed, 1)
		s := openTx(t, seed, g, conn.Options{})
		g.set(func() {
			g.beforeRecords = func(context.Context) error {
				g.set(func() { g.foreign[0] = true })
				return control.ErrNotOwner
			}
		})
		require.Equal(t, event.ClassFenced, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "0", 0))[0].Failure.Class)
	})
}

// Nothing of that lane commits, and the records of the other lanes are sent again.
func TestOwnership_LaneLostBeforeTheOffsetsIsFenced(t *testing.T) {
	t.Parallel()
	eachForm(t, func(t *testing.T, lanes laneMaker) {
		kafkatest.EachBroker(t, func(t *testing.T, seed string) {
			topic := kafkatest.NewTopic(t, seed, 2, nil)
			g := lanes(t, seed, 2)
			s := openTx(t, seed, g, conn.Options{})
			var once atomic.Bool
			g.set(func() {
				g.beforeOffsets = func(context.Context) error {
					if once.CompareAndSwap(false, true) {
						g.set(func() { g.foreign[1] = true })
					}
					return nil
				}
			})
			results := kafkatest.SendNow(t, s, kafkatest.Row(topic, "a", "mine", 0), kafkatest.Row(topic, "b", "lost", 1), kafkatest.Row(topic, "c", "mine", 0))
			require.Equal(t, event.ClassFenced, results[1].Failure.Class)
			require.Nil(t, results[0].Failure)
			require.Nil(t, results[2].Failure)
			kafkatest.Mark(results)
			var there []string
			for _, held := range kafkatest.ReadCommitted(t, seed, topic) {
				there = append(there, kafkatest.Values(held)...)
			}
			require.Equal(t, []string{"mine", "mine"}, there)
			require.Empty(t, kafkatest.CommittedRecords(t, seed, g.topic.Name)[1])
			require.Equal(t, event.ClassFenced, kafkatest.SendNow(t, s, kafkatest.Row(topic, "b", "still", 1))[0].Failure.Class)
		})
	})
}

func TestOwnership_RejectedMemberIsReportedAndRetried(t *testing.T) {
	t.Parallel()
	eachForm(t, func(t *testing.T, lanes laneMaker) {
		kafkatest.EachBroker(t, func(t *testing.T, seed string) {
			topic := kafkatest.NewTopic(t, seed, 1, nil)
			g := lanes(t, seed, 1)
			s := openTx(t, seed, g, conn.Options{})
			// Brokers check the generation only while the group has a member.
			joined := make(chan struct{}, 1)
			m := kafkatest.Client(t, seed, kgo.ConsumerGroup(g.topic.Name), kgo.ConsumeTopics(g.topic.Name), kgo.DisableAutoCommit(),
				kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) {
					select {
					case joined <- struct{}{}:
					default:
					}
				}))
			<-joined
			id, generation := m.GroupMetadata()
			for _, wrong := range []control.Member{{ID: id, Generation: generation + 1}, {ID: id, Generation: generation - 1}, {ID: "nobody", Generation: generation}} {
				before := len(kafkatest.ReadCommitted(t, seed, topic)[0])
				g.set(func() {
					g.member, g.rejected = wrong, nil
					g.onRejected = func() {
						id, generation := m.GroupMetadata()
						g.set(func() { g.member = control.Member{ID: id, Generation: generation} })
					}
				})
				kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", fmt.Sprint(before), 0))))
				require.Equal(t, []control.Member{wrong}, g.rejected)
			}
			g.set(func() {
				g.member = control.Member{ID: "nobody", Generation: generation}
				g.onRejected = func() { g.set(func() { g.foreign[0] = true }) }
			})
			require.Equal(t, event.ClassFenced, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "never", 0))[0].Failure.Class)
			kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 3)
			require.Empty(t, g.ledgers[0].records, "aborted transactions do not hold the offset back")
			require.Empty(t, g.ledgers[0].inline)
		})
	})
}

func TestOwnership_EndlessRebalanceFailsAsUnavailable(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
	seed := k.ListenAddrs()[0]
	g := newLanes(t, seed, 1)
	s := openTx(t, seed, g, conn.Options{ResponseTimeout: 100 * time.Millisecond})
	g.set(func() { g.member = control.Member{ID: "nobody", Generation: 5} })
	kafkatest.Until(t, "the rebalance is reported", func() bool { // On a busy machine, the write can time out first.
		f := kafkatest.SendNow(t, s, kafkatest.Row("t", "k", "v", 0))[0].Failure
		require.Equal(t, event.ClassUnavailable, f.Class)
		return strings.Contains(f.Text, "the group is rebalancing")
	})
	require.Empty(t, kafkatest.ReadCommitted(t, seed, "t")[0])
}
