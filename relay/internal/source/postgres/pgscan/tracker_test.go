package pgscan

import (
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestTracker_Low: a later relay begins at the lowest id that may still have to be returned.
func TestTracker_Low(t *testing.T) {
	t.Parallel()
	tr := newTracker(100)
	require.EqualValues(t, 101, tr.low())
	tr.inFlight[90] = returned{}
	require.EqualValues(t, 90, tr.low())
	tr.inFlight[10] = returned{retry: true}
	require.EqualValues(t, 90, tr.low(), "a failed row is found by its time")
	tr.addGaps([]string{"1/1/1"}, Spans{{80, 81}})
	require.EqualValues(t, 80, tr.low())
	require.EqualValues(t, 90, tr.lowVisible(), "nothing is in the gap")
	tr.recheck(&Locks{})
	require.EqualValues(t, 80, tr.low())
	require.EqualValues(t, 90, tr.lowVisible(), "nothing has been found there yet")
	tr.skip("k", 70)
	require.EqualValues(t, 70, tr.low())
	tr.syncBlocked(map[string]int64{}, nil)
	require.EqualValues(t, 70, tr.low(), "it is being read again")
	tr.ready = Spans{{60, 60}}
	require.EqualValues(t, 60, tr.low())
}

// TestTracker_Position: blocked keys do not hold the low watermark down, as long as a later relay can be told of them.
func TestTracker_Position(t *testing.T) {
	t.Parallel()
	tr := newTracker(1000)
	position := func() string { return formatPosition(tr.position()) }
	require.Equal(t, "1001", position())
	tr.inFlight[900] = returned{}
	tr.skip("above", 950)
	tr.skip("k", 70)
	tr.skip("l", 36)
	require.Equal(t, "900,10,1y", position(), "what lies above is read anyhow")
	low, waits := ParsePosition(position())
	require.EqualValues(t, 900, low)
	require.Equal(t, []int64{36, 70}, waits)
	for i := range int64(maxPositionKeys) {
		tr.skip(fmt.Sprint("many", i), 100+i)
	}
	low, waits = tr.position()
	require.EqualValues(t, 100+maxPositionKeys-2, low, "the first that cannot be told")
	require.Len(t, waits, maxPositionKeys)
	require.EqualValues(t, 36, tr.low())
	for _, bad := range []string{"", "x", "5,%", "7,,8"} {
		low, waits = ParsePosition(bad)
		require.Zero(t, low, bad)
		require.Empty(t, waits, bad)
	}
	low, waits = ParsePosition("12")
	require.EqualValues(t, 12, low)
	require.Empty(t, waits)
}

// TestTracker_WaitsAgain: a key's gate closes again while its rows are being read once more. What is left of them
// begins somewhere between the rows of others, and a later relay is still told by a row of the key.
func TestTracker_WaitsAgain(t *testing.T) {
	t.Parallel()
	tr := newTracker(1000)
	tr.skip("k", 70)
	tr.syncBlocked(map[string]int64{}, nil)
	tr.replayedTo(500)
	require.EqualValues(t, 500, tr.low())
	tr.syncBlocked(map[string]int64{"k": 499}, nil)
	require.EqualValues(t, 500, tr.low())
	_, waits := tr.position()
	require.Equal(t, []int64{70}, waits)
}

// TestTracker_Bounds: what is remembered is bounded, and nothing is forgotten by it.
func TestTracker_Bounds(t *testing.T) {
	t.Parallel()
	tr := newTracker(1_000_000)
	tr.maxGaps = 1000
	for id := int64(1); id < 100_000; id += 3 {
		tr.addGaps([]string{"a", "b"}[id%2:], Spans{{id, id}})
	}
	n := 0
	for _, g := range tr.gaps {
		n += len(g.ids)
	}
	require.LessOrEqual(t, n, 1001)
	for id := int64(1); id < 100_000; id += 3 {
		require.True(t, slices.ContainsFunc(tr.gaps, func(g gapGroup) bool { return g.ids.has(id) }))
	}
}
