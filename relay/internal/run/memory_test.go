package run

import (
	"context"
	"math"
	"runtime/debug"
	"testing"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/stretchr/testify/require"
)

func TestPercentFor(t *testing.T) {
	require.Equal(t, 200, percentFor(0))
	require.Equal(t, 100, percentFor(heapGoal/2))
	require.Equal(t, 50, percentFor(100<<20), "a large heap still has room to grow")
	require.Equal(t, 50, percentFor(math.MaxUint64))
	require.Equal(t, []int{200, 100, 50}, []int{sharedPercentFor(0), sharedPercentFor(100 << 20), sharedPercentFor(200 << 20)})
}

// TestTuneMemory: what a relay sets ends with it, and a person's own settings are left alone.
func TestTuneMemory(t *testing.T) {
	t.Setenv("GOGC", "")
	t.Setenv("GOMEMLIMIT", "")
	percent := func() int {
		now := debug.SetGCPercent(100)
		debug.SetGCPercent(now)
		return now
	}
	before, unlimited := percent(), debug.SetMemoryLimit(-1)
	container := memlimit.Limit(4 << 30)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() { defer close(done); tuneMemory(ctx, container, percentFor) }()
	require.Eventually(t, func() bool { return percent() != before }, 20*time.Second, time.Millisecond)
	require.EqualValues(t, 3<<30, debug.SetMemoryLimit(-1))
	cancel()
	<-done
	require.Equal(t, unlimited, debug.SetMemoryLimit(-1))
	require.Equal(t, before, percent())
	t.Setenv("GOGC", "150")
	tuneMemory(t.Context(), container, percentFor) // returns at once
	require.Equal(t, before, percent())
}
