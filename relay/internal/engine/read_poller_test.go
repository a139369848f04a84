package engine

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// The pause between reads stays short for a few empty answers, then doubles up to the poll interval, and is short
// again once something was found.
func TestPoller_Pause(t *testing.T) {
	t.Parallel()
	p := poller{interval: 20 * time.Millisecond}
	var ms []int64
	for range 10 {
		ms = append(ms, p.nextPause().Milliseconds())
	}
	require.Equal(t, []int64{2, 2, 2, 2, 4, 8, 16, 20, 20, 20}, ms)
	p.pauses = 0
	require.Equal(t, minPause, p.nextPause())
	for range 1000 {
		require.LessOrEqual(t, p.nextPause(), p.interval)
	}
	p = poller{interval: time.Millisecond}
	require.Equal(t, time.Millisecond, p.nextPause(), "the interval is the longest, even the first time")
}
