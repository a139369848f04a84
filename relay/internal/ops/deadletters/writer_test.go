package deadletters

import (
	"context"
	"io"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/postrider/postrider/relay/internal/tests/delay"
)

// v1Clients speak the transaction protocol of Kafka 3 through a proxy.
type v1Clients struct {
	seeds
	proxy *delay.Proxy
}

func (c v1Clients) Client(more ...kgo.Opt) (*kgo.Client, error) {
	return c.seeds.Client(append(more, kgo.Dialer(c.proxy.Dial), kgo.MaxVersions(kversion.V3_9_0()))...)
}

// delayedWriter returns a writer that has ended a transaction with the event "first". The proxy holds a copy of its EndTxn.
func delayedWriter(t *testing.T, x *rig, how kgo.TransactionEndTry) (*writer, *delay.Proxy) {
	require.NoError(t, x.ensure(t.Context(), x.group+replaySuffix, 1))
	proxy := &delay.Proxy{}
	x.clients = v1Clients{x.seeds, proxy}
	w, err := x.begin(t.Context())
	require.NoError(t, err)
	t.Cleanup(w.close)
	proxy.Hold(kmsg.EndTxn)
	require.NoError(t, w.produce(t.Context(), replayOf(x, "first")))
	require.NoError(t, w.end(t.Context(), how))
	require.True(t, proxy.Holding())
	return w, proxy
}

func replayOf(x *rig, id string) []*kgo.Record {
	return []*kgo.Record{{Topic: x.group + replaySuffix, Headers: []kgo.RecordHeader{{Key: "event_id", Value: []byte(id)}}}}
}

func TestWriter_DelayedEndTxn(t *testing.T) {
	t.Parallel()
	for how, want := range map[kgo.TransactionEndTry]string{kgo.TryCommit: "first", kgo.TryAbort: "second"} {
		t.Run(want+" commits", func(t *testing.T) {
			t.Parallel()
			brokers(t, func(t *testing.T, at seeds) {
				x := newRig(t, at, 1)
				w, proxy := delayedWriter(t, x, how)
				require.NoError(t, w.produce(t.Context(), replayOf(x, "second")))
				require.NoError(t, proxy.Deliver(t.Context()))
				require.NoError(t, w.end(t.Context(), !how))
				next, err := x.begin(t.Context()) // waits for the transaction markers
				require.NoError(t, err)
				next.close()
				require.Equal(t, []string{want}, eventIDs(committed(t, x, x.group+replaySuffix)))
			})
		})
	}
}

func TestWriter_OvertakenBeforeRenewal(t *testing.T) {
	t.Parallel()
	brokers(t, func(t *testing.T, at seeds) {
		x := newRig(t, at, 1)
		w, _ := delayedWriter(t, x, kgo.TryCommit)
		other, err := x.begin(t.Context())
		require.NoError(t, err)
		other.close()
		require.ErrorIs(t, w.commit(t.Context(), replayOf(x, "second")), kerr.ProducerFenced)
		require.Equal(t, []string{"first"}, eventIDs(committed(t, x, x.group+replaySuffix)))
	})
}

type shortTransactions struct{ seeds }

func (shortTransactions) TransactionTimeout() time.Duration { return 6 * time.Second }

func TestWriter_RetriesACommitOnlyUntilTheTransactionTimesOut(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	require.NoError(t, err)
	t.Cleanup(cluster.Close)
	var drops atomic.Int32
	cluster.ControlKey(kmsg.EndTxn.Int16(), func(kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if drops.Add(-1) < 0 {
			return nil, nil, false
		}
		return nil, io.EOF, true
	})
	x := newRig(t, seeds(cluster.ListenAddrs()[0]), 1)
	require.NoError(t, x.ensure(t.Context(), x.group+replaySuffix, 1))
	x.clients = shortTransactions{x.seeds}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	w, err := x.begin(ctx)
	require.NoError(t, err)
	t.Cleanup(w.close)

	drops.Store(1)
	require.NoError(t, w.commit(ctx, replayOf(x, "first")))
	drops.Store(1 << 30)
	require.ErrorContains(t, w.commit(ctx, replayOf(x, "second")), "the outcome is unknown")
	require.NoError(t, ctx.Err())
}
