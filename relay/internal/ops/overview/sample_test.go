package overview

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// viewer returns a function that reads a sampler of query as a page would. Call it in a synctest bubble.
func viewer(t *testing.T, query func(context.Context) (int, error)) func() *Sample[int] {
	s := &sampler[int]{interval: 10 * time.Second, retry: time.Second, timeout: 5 * time.Second, query: query}
	var queries sync.WaitGroup
	t.Cleanup(queries.Wait)
	return func() *Sample[int] {
		s.refresh(t.Context(), &queries)
		defer synctest.Wait()
		return s.await()
	}
}

func TestSampler_QueriesOncePerIntervalAndOnlyForViewers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		view := viewer(t, func(context.Context) (int, error) { calls++; return calls, nil })
		for range 600 {
			view()
			time.Sleep(100 * time.Millisecond)
		}
		require.Equal(t, 6, calls)
		time.Sleep(time.Hour)
		require.Equal(t, &Sample[int]{State: OK, Value: new(7)}, view())
	})
}

func TestSampler_SlowQueryRunsLessOftenAndOldValueIsMarked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		view := viewer(t, func(context.Context) (int, error) { time.Sleep(time.Second); calls++; return calls, nil })
		for range 90 {
			view()
			time.Sleep(time.Second)
		}
		time.Sleep(time.Hour)
		got := view()
		require.Equal(t, 2, *got.Value)
		require.True(t, got.Stale)
		require.Greater(t, got.Age, 3600.0)
	})
}

func TestSampler_HangingQueryDoesNotHoldViewers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		view := viewer(t, func(ctx context.Context) (int, error) { <-ctx.Done(); return 0, ctx.Err() })
		start := time.Now()
		for range 10 {
			require.Equal(t, Loading, view().State)
		}
		require.Equal(t, firstWait, time.Since(start))
		time.Sleep(5 * time.Second)
		require.Contains(t, view().Error, "no response within 5s")
	})
}

func TestSampler_FailureDropsTheValueUntilRecovery(t *testing.T) {
	t.Parallel()
	for _, fail := range []func() error{func() error { return errors.New("broken") }, func() error { panic("broken") }} {
		synctest.Test(t, func(t *testing.T) {
			calls := 0
			view := viewer(t, func(context.Context) (int, error) {
				if calls++; calls == 2 {
					return 0, fail()
				}
				return calls, nil
			})
			view()
			time.Sleep(time.Hour)
			require.Contains(t, view().Error, "broken")
			require.Nil(t, view().Value)
			time.Sleep(time.Second)
			view()
			require.Equal(t, new(3), view().Value)
		})
	}
}

func TestSampler_ResultFromBeforeARecoveryIsStaleAndSoonReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		calls := 0
		s := &sampler[int]{interval: time.Hour, retry: time.Minute, timeout: time.Minute,
			query: func(context.Context) (int, error) { time.Sleep(10 * time.Second); calls++; return calls, nil }}
		var queries sync.WaitGroup
		s.refresh(t.Context(), &queries)
		s.invalidate(true)
		queries.Wait()
		time.Sleep(urgentRest)
		s.refresh(t.Context(), &queries)
		require.True(t, s.latest().Stale)
		queries.Wait()
		require.Equal(t, &Sample[int]{State: OK, Value: new(2)}, s.latest())
	})
}
