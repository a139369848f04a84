package pgscan

import (
	"math"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestSortIDs_AgreesWithTheStandardLibrary(t *testing.T) {
	for _, ids := range [][]int64{
		nil, {7}, {9, 7, 12, 7, 8}, {1, -2, 0}, {1 << 40, 3, 2},
		{math.MaxInt64, math.MinInt64}, {math.MaxInt64, math.MaxInt64 - 1}, {math.MinInt64 + 1, math.MinInt64},
	} {
		want := slices.Sorted(slices.Values(ids))
		sortIDs(ids)
		require.Equal(t, want, ids)
	}
}
