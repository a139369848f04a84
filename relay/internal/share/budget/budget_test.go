package budget

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestBudget_AllowsWhatIsNotInUse(t *testing.T) {
	t.Parallel()
	b := New(Amount{30, 1 << 20})
	free, ok := b.Wait(t.Context(), func() {})
	require.True(t, ok)
	require.Equal(t, b.Limit(), free)

	b.Acquire(Amount{10, 10_000})
	require.Equal(t, Amount{10, 10_000}, b.Used())
	free, _ = b.Wait(t.Context(), func() {})
	require.Equal(t, Amount{20, 1<<20 - 10_000}, free)
	for range 10 {
		b.Release(Amount{1, 1000})
	}
	require.Zero(t, b.Used())
}

func TestBudget_WaitsUntilHalfABatchIsFree(t *testing.T) {
	t.Parallel()
	for name, used := range map[string]Amount{"events": {26, 26 * 256}, "bytes": {3, 900 << 10}} {
		synctest.Test(t, func(t *testing.T) {
			b := New(Amount{30, 1 << 20})
			b.Acquire(used)
			time.AfterFunc(time.Second, func() { b.Release(Amount{1, used.Bytes / int64(used.Events)}) })
			began := time.Now()
			_, ok := b.Wait(t.Context(), func() {})
			require.True(t, ok)
			require.Equal(t, time.Second, time.Since(began), name)
		})
	}
}

func TestBudget_WaitEndsWithItsContext(t *testing.T) {
	t.Parallel()
	b := New(Amount{3, 1 << 20})
	b.Acquire(Amount{3, 768})
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, ok := b.Wait(ctx, func() {})
	require.False(t, ok)
}

func TestBudget_OversizedEventFillsIt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := New(Amount{3, 3})
		for range 3 {
			free, ok := b.Wait(t.Context(), func() {})
			require.True(t, ok)
			require.Equal(t, b.Limit(), free)
			b.Acquire(Amount{1, 256})
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			_, ok = b.Wait(ctx, func() {})
			require.False(t, ok)
			cancel()
			b.Release(Amount{1, 256})
		}
	})
}
