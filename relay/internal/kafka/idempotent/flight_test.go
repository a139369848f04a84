package idempotent

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/kafka/conn"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// The library may send a batch, and get its rejection, before the rest of the round is buffered. The rest would overtake it.
func TestFlight_RoundIsOneBatchOrNothing(t *testing.T) {
	t.Parallel()
	k := kafkatest.Cluster(t, kfake.SeedTopics(1, "t"))
	kafkatest.RejectPoison(k)
	s := open(t, k.ListenAddrs()[0], conn.Options{ResponseTimeout: kafkatest.HangLimit})
	defer s.Close(t.Context())
	require.Nil(t, kafkatest.Send(t, s, kafkatest.Record("t", "k", "0"))[0].Failure)

	results := make([]event.Result, 3)
	w := &write{Producer: s, done: make(chan struct{}), callback: func(i int, r event.Result) { results[i] = r }}
	w.plan(t.Context(), []event.Record{kafkatest.Record("t", "k", kafkatest.Poison), kafkatest.Record("t", "k", "1"), kafkatest.Record("t", "k", "2")})
	w.unfinished.Store(1)
	f := w.flights[0]
	round := slices.Clone(f.pending)
	f.client, f.inRound, round[0].firstInRound = s.conn.Acquire(1), 3, true
	f.outstanding.Store(3)
	require.True(t, s.conn.Hold(3))
	f.client.TryProduce(t.Context(), &round[0].Record, onResponse)
	conn.Flush(f.client.Client)
	kafkatest.Until(t, "the first record is rejected", func() bool { return f.outstanding.Load() == 2 })
	f.client.TryProduce(t.Context(), &round[1].Record, onResponse)
	f.client.TryProduce(t.Context(), &round[2].Record, onResponse)
	<-w.done
	require.Equal(t, event.ClassPermanent, results[0].Failure.Class)
	require.Equal(t, event.ClassHeld, results[1].Failure.Class)
	require.Equal(t, event.ClassHeld, results[2].Failure.Class)
	require.Len(t, kafkatest.ReadAll(t, k.ListenAddrs()[0], "t")[0], 1)
}
