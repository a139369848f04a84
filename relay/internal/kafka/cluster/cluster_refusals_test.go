package cluster_test

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/source/cdc"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// refuseCodecs answers compressed batches with err.
func refuseCodecs(k *kfake.Cluster, err *kerr.Error) *kfake.FaultHandle {
	return k.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Produce}, Err: err, Count: -1, When: func(r kmsg.Request) bool {
		return slices.ContainsFunc(r.(*kmsg.ProduceRequest).Topics, func(topic kmsg.ProduceRequestTopic) bool {
			var batch kmsg.RecordBatch
			return batch.ReadFrom(topic.Partitions[0].Records) == nil && batch.Attributes&7 != 0
		})
	}})
}

func TestARefusedCodecMakesEventsWait(t *testing.T) {
	t.Parallel()
	for _, refusal := range []*kerr.Error{kerr.UnsupportedForMessageFormat, kerr.UnsupportedCompressionType} {
		t.Run(refusal.Message, func(t *testing.T) {
			t.Parallel()
			requireWaits := func(t *testing.T, results []event.Result) {
				for _, r := range results {
					require.NotNil(t, r.Failure)
					require.Equal(t, event.ClassUnavailable, r.Failure.Class)
					require.ErrorContains(t, r.Failure, "kafka.compression.type")
				}
			}
			eachSink(t, func(t *testing.T, open func(string, conn.Options, ...string) healthySink) {
				k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
				seed := k.ListenAddrs()[0]
				s := open(seed, conn.Options{}, "compression.type", "lz4")
				fault := refuseCodecs(k, refusal)
				requireWaits(t, kafkatest.Send(t, s, padded(0, 2, 1000)...))
				fault.Remove()
				sendAll(t, s, padded(0, 2, 1000))
				kafkatest.RequireCommittedInOrder(t, seed, "t", 50, 2)
			})
			t.Run("log-only", func(t *testing.T) {
				t.Parallel()
				k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
				seed := k.ListenAddrs()[0]
				g := newLanes(t, seed, 1)
				refuseCodecs(k, refusal)
				flow := openTx(t, seed, g, conn.Options{}, "compression.type", "lz4")
				require.NoError(t, g.Lead(t.Context(), flow.Transactions, func() {}, func(ctx context.Context, term cdc.Term) error {
					results, err := term.Commit(ctx, padded(0, 1, 1000), []byte("1"))
					requireWaits(t, results)
					return err
				}))
			})
		})
	}
}

// An error for a request without records is no event's fault, even if its code can also reject a record.
func TestAnErrorOutsideProduceCostsNoAttempt(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]kfake.Fault{
		"producer id":    {Keys: []kmsg.Key{kmsg.InitProducerID}, TopLevel: true},
		"topic creation": {Keys: []kmsg.Key{kmsg.CreateTopics}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachSink(t, func(t *testing.T, open func(string, conn.Options, ...string) healthySink) {
				k := kafkatest.Cluster(t)
				s := open(k.ListenAddrs()[0], conn.Options{ResponseTimeout: 200 * time.Millisecond, CreateTopics: conn.CreateTopics{Partitions: 1}})
				fault := fault
				fault.Err, fault.Count = kerr.UnknownServerError, -1
				injected := k.Fault(fault)
				kafkatest.Until(t, "the error is reported", func() bool {
					f := kafkatest.Send(t, s, padded(0, 1, 1)[0])[0].Failure
					require.Equal(t, event.ClassUnavailable, f.Class, "%v", f)
					return f.Code == kerr.UnknownServerError.Message
				})
				injected.Remove()
				sendAll(t, s, padded(0, 1, 1))
			})
		})
	}
}
