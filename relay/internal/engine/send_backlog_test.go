package engine_test

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/tests/enginetest"
)

// growingSink allows a backlog four times the batch, and records the size of each Write.
type growingSink struct {
	event.Sink
	took      time.Duration
	throttled int // The brokers throttle the Write with this number, counted from 1.
	failing   int // So many Writes fail at the start.
	twoFlows  bool

	mu          sync.Mutex
	sizes       []int
	throttledAt time.Time
}

func (s *growingSink) ThrottledSince(at time.Time) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.throttledAt.After(at)
}

func (s *growingSink) Write(ctx context.Context, recs []event.Record, report func(int, event.Result)) {
	time.Sleep(s.took)
	s.mu.Lock()
	if s.sizes = append(s.sizes, len(recs)); len(s.sizes) == s.throttled {
		s.throttledAt = time.Now()
	}
	fails := len(s.sizes) <= s.failing
	s.mu.Unlock()
	if !fails {
		s.Sink.Write(ctx, recs, report)
		return
	}
	for i := range recs {
		report(i, event.Result{Failure: unavailable()})
	}
}

// slowReads keeps the reader from filling the queues while a transaction lasts.
type slowReads struct{ event.Store }

func (s slowReads) Fetch(ctx context.Context, f event.Fetch) (event.Fetched, error) {
	time.Sleep(60 * time.Millisecond)
	return s.Store.Fetch(ctx, f)
}

// drain returns a function that commits events, lets the relay send them, and returns the sizes of their Writes.
func (s *growingSink) drain(t *testing.T) func(prefix string, events int) []int {
	r := newRig(t, 1)
	s.Sink = r.kafka.Sink(r.sink)
	r.opts.Store, r.opts.Flows, r.opts.Batch, r.opts.BacklogBatch = r.db.Open(r.store), []event.Sink{s}, 10, 40
	if s.twoFlows {
		r.opts.Store, r.opts.Flows = slowReads{r.opts.Store}, []event.Sink{s, s}
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- enginetest.New(r.opts).Run(ctx) }()
	t.Cleanup(func() {
		stop()
		require.NoError(t, <-done)
	})
	sent := 0
	return func(prefix string, events int) []int {
		r.commit(keyed(prefix, events)...)
		time.Sleep(5 * time.Minute)
		sent += events
		require.Len(t, r.arrived("t"), sent)
		s.mu.Lock()
		defer s.mu.Unlock()
		sizes := s.sizes
		s.sizes = nil
		return sizes
	}
}

func TestBacklog_EachStartsAtTheBatchSizeAndDoubles(t *testing.T) {
	// The first backlog ends with a full read, with a short one, and with a short transaction.
	for _, first := range []int{10, 30, 70, 105, 110, 111, 400} {
		synctest.Test(t, func(t *testing.T) {
			drain := (&growingSink{took: 100 * time.Millisecond}).drain(t)
			require.Equal(t, 10, drain("a", first)[0])
			require.Equal(t, []int{10, 20, 40, 40, 40}, drain("b", 150), "after %d events", first)
		})
	}
}

func TestBacklog_GrowsAfterTheReaderHasReachedItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.Equal(t, []int{10, 20, 40, 25}, (&growingSink{took: time.Second}).drain(t)("a", 95))
	})
}

func TestBacklog_TwoFlowsStartWithOneReadAndThenWaitForMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drain := (&growingSink{took: 200 * time.Millisecond, twoFlows: true}).drain(t)
		drain("a", 400)
		sizes := drain("b", 400)
		require.Equal(t, 10, sizes[0]+sizes[1], "%v", sizes)
		require.GreaterOrEqual(t, slices.Max(sizes), 26, "%v", sizes)
	})
}

func TestBacklog_StartsAgainAfterAThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		drain := (&growingSink{took: 100 * time.Millisecond, throttled: 3}).drain(t)
		require.Equal(t, []int{10, 20, 40, 10, 20, 40, 40}, drain("a", 180))
	})
}

func TestBacklog_DoesNotGrowAfterSlowTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		require.Equal(t, slices.Repeat([]int{10}, 6), (&growingSink{took: 3 * time.Second}).drain(t)("a", 60))
	})
}

func TestBacklog_DoesNotGrowAfterFailedTransactions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sizes := (&growingSink{took: 100 * time.Millisecond, failing: 3}).drain(t)("a", 400)
		require.LessOrEqual(t, slices.Max(sizes[:4]), 10)
		require.Equal(t, 40, slices.Max(sizes))
	})
}

// keyed returns ids that each have a key of their own.
func keyed(prefix string, n int) []string {
	ids := make([]string, n)
	for i := range ids {
		ids[i] = prefix + strconv.Itoa(i)
	}
	return ids
}
