package budget

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func observed(events int, took time.Duration) *Pacer {
	p := new(Pacer)
	for range 200 {
		p.Observe(events, took)
	}
	return p
}

func TestPacer_SpacesBatchesByTheirCost(t *testing.T) {
	now := time.Now()
	for took, want := range map[time.Duration]time.Duration{time.Millisecond: 3 * time.Millisecond, 4 * time.Millisecond: 12 * time.Millisecond, time.Minute: longestPace} {
		p := observed(5, took)
		p.Started(now)
		require.InDelta(t, want, p.Wait(now), float64(time.Microsecond))
		require.InDelta(t, want-time.Millisecond, p.Wait(now.Add(time.Millisecond)), float64(time.Microsecond))
	}
}

func TestPacer_LoneEventDoesNotWait(t *testing.T) {
	p, now := observed(1, time.Second), time.Now()
	require.Zero(t, p.Wait(now))
	p.Started(now)
	require.Zero(t, p.Wait(now.Add(longestPace)))
}

func TestPacer_IgnoresLargeWrites(t *testing.T) {
	p, now := observed(smallWrite+1, time.Second), time.Now()
	p.Started(now)
	require.Zero(t, p.Wait(now))
}
