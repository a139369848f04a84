package consumertest

import (
	"context"
	"database/sql"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
)

// TestConsumer_PartitionsShareTransactions holds that what waits in several partitions is applied together: with an event or
// two in each, a transaction for every partition would cost several times as much.
func TestConsumer_PartitionsShareTransactions(t *testing.T) {
	t.Parallel()
	w := small(t, 6)
	transactions := map[*sql.Tx]int{}
	r := w.startFull(6, func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
		transactions[tx]++
		return w.apply(ctx, tx, e)
	})
	w.await("offsets reach the end", func() bool { return w.committed(w.topic, 0) == 4 && w.committed(w.topic, 5) == 3 })
	require.NoError(t, r.end())
	require.Len(t, w.effects(""), 13)
	require.Len(t, transactions, 2, "the first event's, and one for all others")
}

// TestCase_K03_RebalanceWaitsForSharedTransactions holds that a partition whose events are in a transaction with those of
// others goes after that transaction, and not in the middle of it.
func TestCase_K03_RebalanceWaitsForSharedTransactions(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	tried, cut := map[string]int{}, 0
	halfway, goOn := make(chan struct{}), make(chan struct{})
	first := w.startFull(2, func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
		if tried[e.ID]++; len(tried) == 4 && tried[e.ID] == 1 {
			close(halfway)
			select {
			case <-goOn:
			case <-ctx.Done():
				cut++
			}
		}
		return w.apply(ctx, tx, e)
	})
	<-halfway
	w.start(nil)
	w.await("a partition is to go", func() bool { return strings.Contains(w.log.String(), "partitions revoked") })
	close(goOn)
	w.await("the other member has it", func() bool { return len(first.Status()) == 1 })
	require.Zero(t, cut)
	require.NoError(t, first.end())
	require.Len(t, tried, 5)
	for id, n := range tried {
		require.Equal(t, 1, n, id)
	}
	require.Len(t, w.effects(""), 5)
}

// TestCase_K03_CutOffCostsOthersNothing holds that events which shared a transaction with those of a partition that had to go,
// and were rolled back with them, count as not tried.
func TestCase_K03_CutOffCostsOthersNothing(t *testing.T) {
	t.Parallel()
	w := small(t, 2)
	var stuck atomic.Bool
	handler := func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
		if string(e.Key) == "b" && stuck.CompareAndSwap(false, true) {
			<-ctx.Done()
			return ctx.Err()
		}
		return w.apply(ctx, tx, e)
	}
	hasty := func(o *consumer.Options) {
		o.RevokeTimeout, o.Retry.Attempts, o.Handler = 100*time.Millisecond, 1, handler
	}
	first := w.startFull(2, handler, hasty)
	w.await("a handler is stuck", stuck.Load)
	second := w.start(hasty)
	w.await("offsets reach the end", func() bool { return w.committed(w.topic, 0) == 4 && w.committed(w.topic, 1) == 3 })
	require.NoError(t, first.end())
	require.NoError(t, second.end())
	require.Len(t, w.effects(""), 5)
	require.Empty(t, w.read("g.dead"))
}

// startFull starts a consumer with one worker, whose first transaction ends only when two events of every partition wait
// behind it.
func (w *world) startFull(partitions int32, handler consumer.Handler, changes ...func(*consumer.Options)) *running {
	w.t.Helper()
	for p := range partitions { // a partition that has applied an event is ready for more
		w.produce(w.events(p, 0, 1, "ready")...)
	}
	begun, goOn := make(chan struct{}), make(chan struct{})
	r := w.start(func(o *consumer.Options) {
		for _, change := range changes {
			change(o)
		}
		o.Batch, o.MaxConcurrency = 100, 1
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			switch string(e.Key) {
			case "ready":
				return nil
			case "first":
				close(begun)
				<-goOn
			}
			return handler(ctx, tx, e)
		}
	})
	for p := range partitions {
		w.await("partitions are ready", func() bool { return w.committed(w.topic, p) == 1 })
	}
	w.produce(w.events(0, 1, 1, "first")...)
	<-begun
	for p := range partitions {
		w.produce(w.events(p, 2, 2, "a", "b")...)
	}
	w.await("everything is there", func() bool {
		var lag int64
		for _, p := range r.Status() {
			lag += p.Lag
		}
		return lag == 1+2*int64(partitions)
	})
	close(goOn)
	return r
}
