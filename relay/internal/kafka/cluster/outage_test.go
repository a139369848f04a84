package cluster_test

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/internal/base/diagnosis"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/cluster"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// offer resends unsent records in order until all are acknowledged, as the engine does. It fails if one is rejected.
func offer(t *testing.T, s *cluster.Flow, recs []event.Record) {
	t.Helper()
	deadline := time.Now().Add(kafkatest.HangLimit)
	for len(recs) > 0 {
		require.True(t, time.Now().Before(deadline), "%d records are left", len(recs))
		p := kafkatest.Begin(t.Context(), s, recs...)
		p.Await(t, len(recs))
		var again []event.Record
		for i := range recs {
			if f := p.Result(i).Failure; f != nil {
				require.Equal(t, event.ClassUnavailable, f.Class, "%v", f)
				again = append(again, recs[i])
			}
		}
		if len(again) == len(recs) {
			select {
			case <-time.After(50 * time.Millisecond):
			case <-t.Context().Done():
			}
		}
		recs = again
	}
}

// No record is rejected, lost or repeated, and each key keeps its order.
func TestSink_OutageCostsNoAttempt(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		for name, state := range map[string]kafkatest.LinkState{"refused": kafkatest.LinkCut, "silent": kafkatest.LinkHole} {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				topic := kafkatest.NewTopic(t, seed, 4, nil)
				wire := kafkatest.NewLink()
				s := open(t, clustertest.Access(t, kafkatest.Properties(seed, "request.timeout.ms", "2000", "socket.connection.setup.timeout.ms", "500")),
					conn.Options{Dial: wire.Dial, ResponseTimeout: 200 * time.Millisecond})
				const keys, each = 10, 60
				stopped := make(chan struct{})
				go func() {
					defer close(stopped)
					for _, step := range []struct {
						state kafkatest.LinkState
						lasts time.Duration
					}{{kafkatest.LinkUp, 200}, {state, 3000}, {kafkatest.LinkUp, 300}, {state, 500}, {kafkatest.LinkUp, 0}} {
						wire.Set(step.state, "")
						select {
						case <-time.After(step.lasts * time.Millisecond):
						case <-t.Context().Done():
							return
						}
					}
				}()
				for n := range each {
					var recs []event.Record
					for k := range keys {
						recs = append(recs, kafkatest.Record(topic, fmt.Sprint(k), fmt.Sprint(n)))
					}
					offer(t, s, recs)
					select {
					case <-time.After(10 * time.Millisecond):
					case <-t.Context().Done():
					}
				}
				<-stopped
				kafkatest.RequireInOrder(t, seed, topic, keys, each)
				kafkatest.Until(t, "nothing is in flight", func() bool { return s.Health().Unanswered == 0 })
			})
		}
	})
}

// They need not be written again. Package sim checks how soon they leave, in virtual time.
func TestSink_WaitingRecordsGoOutWhenTheClusterReturns(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		wire := kafkatest.NewLink()
		s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{Dial: wire.Dial, ResponseTimeout: 200 * time.Millisecond})
		kafkatest.Until(t, "the topic is looked up in time", func() bool { return kafkatest.Send(t, s, kafkatest.Record(topic, "k", "0"))[0].Failure == nil })
		kafkatest.Until(t, "the partition is free", func() bool { return s.Health().Unanswered == 0 })
		wire.Set(kafkatest.LinkCut, "")
		p := kafkatest.Begin(t.Context(), s, kafkatest.Record(topic, "k", "1"), kafkatest.Record(topic, "k", "2"))
		require.Zero(t, p.Reported())
		require.Eventually(t, func() bool { return s.Health().Trouble != nil && s.Health().Stalled() }, kafkatest.HangLimit, 10*time.Millisecond)
		require.Contains(t, s.Health().Trouble.Error(), "connection refused; start the broker")
		require.Equal(t, []string{topic}, s.Health().Topics)
		refused := wire.Refused()
		kafkatest.Until(t, "the sink keeps trying", func() bool { return wire.Refused() > refused+2 })
		wire.Set(kafkatest.LinkUp, "")
		p.Await(t, 2)
		require.Nil(t, p.Result(0).Failure)
		require.NoError(t, s.Health().Trouble)
		// A record is reported before its partition is free again, which keeps the order.
		require.Eventually(t, func() bool { return !s.Health().Stalled() }, kafkatest.HangLimit, time.Millisecond)
		kafkatest.RequireInOrder(t, seed, topic, 1, 3)
	})
}

// A second sink then writes every record once.
func TestSink_ReportsNothingAsSentWhileTheClusterIsDown(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 2, nil)
		wire := kafkatest.NewLink()
		wire.Set(kafkatest.LinkCut, "")
		cfg := clustertest.Access(t, kafkatest.Properties(seed))
		first, err := cfg.Flow(conn.Options{Dial: wire.Dial, ResponseTimeout: 100 * time.Millisecond}, nil, 0)
		require.NoError(t, err)
		setup := diagnosis.As(first.Conn.Ping(t.Context()))
		require.Equal(t, diagnosis.Unreachable, setup.Kind)
		recs := []event.Record{kafkatest.Record(topic, "a", "0"), kafkatest.Record(topic, "a", "1"), kafkatest.Record(topic, "b", "0"), kafkatest.Record(topic, "b", "1")}
		for range 3 {
			p := kafkatest.Begin(t.Context(), first, recs...)
			for i := range recs {
				if f := p.Result(i).Failure; f != nil {
					require.Equal(t, event.ClassUnavailable, f.Class)
					require.Equal(t, conn.CodeUnreachable, f.Code)
				} else {
					require.Zero(t, p.Result(i).Receipt)
				}
			}
		}
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
		defer cancel()
		_ = first.Close(ctx)
		for _, held := range kafkatest.ReadAll(t, seed, topic) {
			require.Empty(t, held)
		}
		second := open(t, cfg, conn.Options{})
		for _, r := range kafkatest.Send(t, second, recs...) {
			require.Nil(t, r.Failure)
		}
		kafkatest.RequireInOrder(t, seed, topic, 2, 2)
	})
}

// Only the first write waits for that leader. Later ones fail its records at once, until it answers.
func TestSink_UnresponsiveLeaderDoesNotStopOtherTopics(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.NumBrokers(2), kfake.SeedTopics(2, "t1", "t2"))
	var address string
	for p := range int32(2) {
		require.NoError(t, k.MoveTopicPartition("t1", p, 1))
		require.NoError(t, k.MoveTopicPartition("t2", p, 0))
	}
	address = k.ListenAddrs()[1]
	seed := k.ListenAddrs()[0]
	const relays, writes, patience = 2, 40, 500 * time.Millisecond
	wire := kafkatest.NewLink()
	var sinks []*cluster.Flow
	for i := range relays {
		s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{Dial: wire.Dial, ResponseTimeout: patience})
		lookUp(t, s, "t1", "t2")
		require.Nil(t, kafkatest.Send(t, s, kafkatest.Record("t1", fmt.Sprint("r", i), "0"))[0].Failure)
		require.Nil(t, kafkatest.Send(t, s, kafkatest.Record("t2", fmt.Sprint("r", i), "0"))[0].Failure)
		sinks = append(sinks, s)
	}
	wire.Set(kafkatest.LinkHole, address)
	var late []*kafkatest.Write
	for n := range writes {
		for i, s := range sinks {
			kafkatest.Until(t, "only t1 is in flight", func() bool { return s.Health().Unanswered == min(n, 1) })
			p := kafkatest.Begin(t.Context(), s, kafkatest.Record("t1", fmt.Sprint("r", i), fmt.Sprint(n+1)), kafkatest.Record("t2", fmt.Sprint("r", i), fmt.Sprint(n+1)))
			p.Await(t, 1+min(n, 1))
			require.Nil(t, p.Result(1).Failure)
			if n == 0 {
				require.Equal(t, 1, p.Reported(), "t1 waits for its answer")
				late = append(late, p)
				continue
			}
			require.Equal(t, event.CodePartitionBusy, p.Result(0).Failure.Code)
		}
	}
	wire.Set(kafkatest.LinkUp, "")
	for _, p := range late {
		p.Await(t, 2)
		require.Nil(t, p.Result(0).Failure)
	}
	for i, s := range sinks {
		// A record is reported a moment before its partition is free again.
		kafkatest.Until(t, "the partition is free", func() bool { return s.Health().Unanswered == 0 })
		require.Nil(t, kafkatest.Send(t, s, kafkatest.Record("t1", fmt.Sprint("r", i), "2"))[0].Failure)
	}
	kafkatest.RequireInOrder(t, seed, "t1", relays, 3)
	kafkatest.RequireInOrder(t, seed, "t2", relays, writes+1)
}

// No failure is reported, and the order is kept.
func TestSink_RecoversWhenTheBrokerForgetsTheProducer(t *testing.T) {
	t.Parallel()
	for _, answer := range []*kerr.Error{kerr.UnknownProducerID, kerr.OutOfOrderSequenceNumber, kerr.InvalidProducerEpoch, kerr.InvalidProducerIDMapping} {
		t.Run(answer.Message, func(t *testing.T) {
			t.Parallel()
			k := kafkatest.Cluster(t)
			seed := k.ListenAddrs()[0]
			topic := kafkatest.NewTopic(t, seed, 2, nil)
			s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
			const keys, each = 6, 30
			for n := range each {
				if n%5 == 4 {
					k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Topic: topic, Err: answer, Count: 1 + n%2})
				}
				var recs []event.Record
				for key := range keys {
					recs = append(recs, kafkatest.Record(topic, fmt.Sprint(key), fmt.Sprint(n)))
				}
				for _, r := range kafkatest.Send(t, s, recs...) {
					require.Nil(t, r.Failure)
				}
			}
			kafkatest.RequireInOrder(t, seed, topic, keys, each)
		})
	}
}

func TestSink_ContinuesAfterItsRecordsAreDeleted(t *testing.T) {
	t.Parallel()
	kafkatest.EachBroker(t, func(t *testing.T, seed string) {
		topic := kafkatest.NewTopic(t, seed, 1, nil)
		s := open(t, clustertest.Access(t, kafkatest.Properties(seed)), conn.Options{})
		adm := kafkatest.Admin(t, seed)
		for n := range 3 {
			require.Nil(t, kafkatest.Send(t, s, kafkatest.Record(topic, "k", fmt.Sprint(n)))[0].Failure)
			var before kadm.Offsets
			before.AddOffset(topic, 0, int64(n)+1, -1)
			_, err := adm.DeleteRecords(t.Context(), before)
			require.NoError(t, err)
		}
		results := kafkatest.Send(t, s, kafkatest.Record(topic, "k", "3"), kafkatest.Record(topic, "k", "4"))
		require.Nil(t, results[0].Failure)
		require.EqualValues(t, 3, results[0].Receipt.Offset)
	})
}
