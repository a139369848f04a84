package txn

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/kafka/settings"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

// EndTxn or its response is lost once, twice, or until the client gives up.
func TestCommit_LostRequestOrResponseCommitsOnce(t *testing.T) {
	t.Parallel()
	eachForm(t, func(t *testing.T, lanes laneMaker) {
		kafkatest.EachBroker(t, func(t *testing.T, seed string) {
			for mode, name := range map[kafkatest.Fault]string{kafkatest.LoseRequest: "request", kafkatest.LoseResponse: "answer", kafkatest.DropRequest: "request swallowed", kafkatest.DropResponse: "answer swallowed"} {
				for _, times := range []int{1, 2, 1000} {
					for _, rows := range []bool{true, false} {
						t.Run(fmt.Sprint(name, times, rows), func(t *testing.T) {
							t.Parallel()
							endLost(t, seed, lanes, mode, times, rows)
						})
					}
				}
			}
		})
	})
}

func endLost(t *testing.T, seed string, lanes laneMaker, mode kafkatest.Fault, times int, rows bool) {
	topic := kafkatest.NewTopic(t, seed, 2, nil)
	g := lanes(t, seed, 2)
	wire := kafkatest.NewKeyTap()
	s := openTx(t, seed, g, conn.Options{Dial: wire.Dial, ResponseTimeout: 200 * time.Millisecond}, slices.Concat(kafkatest.ShortTimeouts, noTimeout)...)
	batch := func(n int) (recs []event.Record) {
		for i := range 4 {
			r := kafkatest.Row(topic, fmt.Sprint("k", i), fmt.Sprint(n), int32(i%2))
			if !rows {
				r.Row = "" // Copies for the dead-letter topic have no row.
			}
			recs = append(recs, r)
		}
		return recs
	}
	useEverySlot(t, s, batch)
	wire.Set(int16(kmsg.EndTxn), mode, times)
	wire.On(int16(kmsg.InitProducerID), func() { wire.Set(0, kafkatest.Pass, 0) }) // The network recovers when the producer checks the outcome.
	kafkatest.Deliver(t, s, batch(Slots)...)
	kafkatest.Deliver(t, s, batch(Slots+1)...)
	kafkatest.RequireCommittedInOrder(t, seed, topic, 4, Slots+2)
}

// The flow waits for as long as it takes, so an operator must learn why.
func TestCommit_WarnsWhileTheOutcomeIsUnknown(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "a"))
	seed, log := k.ListenAddrs()[0], &kafkatest.Log{}
	s := openTx(t, seed, newLanes(t, seed, 1), conn.Options{ResponseTimeout: 400 * time.Millisecond, Logger: log.Logger()})
	useEverySlot(t, s, func(int) []event.Record { return []event.Record{kafkatest.Row("a", "k", "0", 0)} })
	k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.EndTxn}, Err: kerr.UnknownServerError, TopLevel: true, Count: 1})
	denied := k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.InitProducerID}, Err: kerr.TransactionalIDAuthorizationFailed, TopLevel: true, Count: -1})
	written := make(chan *kafkatest.Write)
	go func() { written <- kafkatest.Begin(t.Context(), s, kafkatest.Row("a", "k", "1", 0)) }()
	kafkatest.Until(t, "the warning is logged", func() bool {
		return log.Has("level=WARN msg=\"cannot determine whether") && log.Has("--operation Write --operation Describe --transactional-id")
	})
	denied.Remove()
	require.Equal(t, event.ClassUnavailable, (<-written).Result(0).Failure.Class, "it was not committed")
	kafkatest.Deliver(t, s, kafkatest.Row("a", "k", "1", 0))
	require.Len(t, kafkatest.ReadCommitted(t, seed, "a")[0], Slots+1)
}

// The response is lost, and a successor fences the id before the client retries.
func TestCommit_SucceededAlthoughItsRetryWasFenced(t *testing.T) {
	t.Parallel()
	eachForm(t, func(t *testing.T, lanes laneMaker) {
		kafkatest.EachBroker(t, func(t *testing.T, seed string) {
			topic := kafkatest.NewTopic(t, seed, 1, nil)
			g := lanes(t, seed, 1)
			wire := kafkatest.NewKeyTap()
			s := openTx(t, seed, g, conn.Options{Dial: wire.Dial}, "retry.backoff.ms", "500")
			kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "0", 0))))
			wire.Set(int16(kmsg.EndTxn), kafkatest.LoseResponse, 1)
			fenced := make(chan error, 1)
			go func() {
				<-wire.Hit
				adm := kafkatest.Admin(t, seed)
				ctx := kafkatest.Context(t)
				id := s.idFor(2)
				for ctx.Err() == nil {
					d, err := adm.DescribeTransactions(ctx, id)
					if state := d[id].State; err == nil && state != "Ongoing" && state != "PrepareCommit" {
						break
					}
				}
				_, err := g.topic.InitProducer(ctx, kafkatest.Client(t, seed), id)
				fenced <- err
			}()
			r := kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "1", 0))
			require.NoError(t, <-fenced)
			kafkatest.Mark(kafkatest.RequireAcked(t, r))
			kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "2", 0))))
			kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 3)
		})
	})
}

func TestCommit_FencedTransactionIsSentAgain(t *testing.T) {
	t.Parallel()
	eachForm(t, func(t *testing.T, lanes laneMaker) {
		kafkatest.EachBroker(t, func(t *testing.T, seed string) {
			topic := kafkatest.NewTopic(t, seed, 1, nil)
			g := lanes(t, seed, 1)
			s := openTx(t, seed, g, conn.Options{})
			kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "0", 0))))
			c := kafkatest.Client(t, seed)
			var once sync.Once
			g.set(func() {
				g.beforeOffsets = func(ctx context.Context) (err error) {
					once.Do(func() { _, err = g.topic.InitProducer(ctx, c, s.idFor(2)) })
					return err
				}
			})
			kafkatest.Mark(kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(topic, "k", "1", 0))))
			kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 2)
		})
	})
}

// The outcome can no longer be read, and the flow must go on.
func TestCommit_CountsAsFailedIfTheControlTopicWasDeleted(t *testing.T) {
	t.Parallel()
	seed := kafkatest.Cluster(t).ListenAddrs()[0]
	g := newLanes(t, seed, 1)
	s := openTx(t, seed, g, conn.Options{})
	kafkatest.RequireAcked(t, kafkatest.SendNow(t, s, kafkatest.Row(kafkatest.NewTopic(t, seed, 1, nil), "k", "v", 0)))
	x := &transaction{write: s.newWrite(nil, nil), id: "earlier", controlTopicID: [16]byte{1}, records: make([]message, 1)}
	x.records[0].Record.Offset = 1000
	there, err := x.checkCommitted(t.Context())
	require.NoError(t, err)
	require.False(t, there)
}

// When a broker has forgotten the producer, the library takes a new epoch and resends that broker's records. The new epoch
// aborts what other brokers had acknowledged.
func TestCommit_StartsAgainIfTheEpochHasChanged(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.NumBrokers(2), kfake.SeedTopics(1, "a", "b"))
	require.NoError(t, k.MoveTopicPartition("a", 0, 0))
	require.NoError(t, k.MoveTopicPartition("b", 0, 1))
	seed := k.ListenAddrs()[0]
	s := openTx(t, seed, newLanes(t, seed, 2), conn.Options{})
	useEverySlot(t, s, func(int) []event.Record {
		return []event.Record{kafkatest.Row("a", "k", "0", 0), kafkatest.Row("b", "k", "0", 1)}
	})
	adm := kafkatest.Admin(t, seed)
	end := func() int64 {
		ends, _ := adm.ListEndOffsets(t.Context(), "a")
		e, _ := ends.Lookup("a", 0)
		return e.Offset
	}
	before := end()
	var forgot atomic.Bool
	k.ControlKey(int16(kmsg.Produce), func(req kmsg.Request) (kmsg.Response, error, bool) {
		k.KeepControl()
		if k.CurrentNode() != 1 || forgot.Swap(true) {
			return nil, nil, false
		}
		k.SleepControl(func() {
			for end() == before && t.Context().Err() == nil {
				time.Sleep(time.Millisecond)
			}
		})
		produced := req.(*kmsg.ProduceRequest)
		resp := produced.ResponseKind().(*kmsg.ProduceResponse)
		for _, topic := range produced.Topics {
			rt, rp := kmsg.NewProduceResponseTopic(), kmsg.NewProduceResponseTopicPartition()
			rt.Topic, rt.TopicID = topic.Topic, topic.TopicID
			rp.ErrorCode, rp.LogStartOffset = kerr.InvalidProducerEpoch.Code, 1000
			rt.Partitions = append(rt.Partitions, rp)
			resp.Topics = append(resp.Topics, rt)
		}
		return resp, nil, true
	})
	kafkatest.Deliver(t, s, kafkatest.Row("a", "k", "1", 0), kafkatest.Row("b", "k", "1", 1))
	require.True(t, forgot.Load())
	for _, topic := range []string{"a", "b"} {
		require.Equal(t, []string{"0", "0", "0", "0", "0", "0", "1"}, kafkatest.Values(kafkatest.ReadCommitted(t, seed, topic)[0]), topic)
	}
}

// The relay pauses inside a transaction until the broker aborts it.
func TestCommit_TimedOutTransactionIsSentAgain(t *testing.T) {
	t.Parallel()
	tier.Full(t)
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		g := newLanes(t, seed, 1)
		s := openTx(t, seed, g, conn.Options{})
		kafkatest.Deliver(t, s, kafkatest.Row(topic, "k", "0", 0))
		var ended time.Duration
		g.set(func() {
			g.beforeOffsets = func(context.Context) error {
				g.set(func() { g.beforeOffsets = nil })
				started := time.Now()
				ended = -1
				for ended < 0 && time.Since(started) < kafkatest.HangLimit {
					if id := openTransaction(t, seed, g); id == "" {
						ended = time.Since(started)
					}
				}
				return nil
			}
		})
		kafkatest.Deliver(t, s, kafkatest.Row(topic, "k", "1", 0))
		require.Greater(t, ended, settings.DefaultTransactionTimeout/2, "the transaction timeout ended it")
		kafkatest.Deliver(t, s, kafkatest.Row(topic, "k", "2", 0))
		kafkatest.RequireCommittedInOrder(t, seed, topic, 1, 3)
	})
}

// openTransaction returns the id of one of the relay's open transactions, or "". It pauses first, because it is polled.
func openTransaction(t *testing.T, seed string, g *fakeLanes) string {
	time.Sleep(500 * time.Millisecond)
	adm := kafkatest.Admin(t, seed)
	listed, err := adm.ListTransactions(t.Context(), nil, []string{"Ongoing", "PrepareAbort", "PrepareEpochFence"})
	if err != nil {
		return err.Error()
	}
	for id := range listed {
		if strings.HasPrefix(id, g.topic.TransactionalID("")) {
			return id
		}
	}
	return ""
}
