package pgscan

import "slices"

// sortIDs sorts in place. Every read of a backlog sorts tens of thousands of ids in flight, which are nearly consecutive,
// so counting them is much faster than comparing them.
func sortIDs(ids []int64) {
	if len(ids) == 0 {
		return
	}
	low := slices.Min(ids)
	span := uint64(slices.Max(ids) - low) // The conversion undoes an overflow.
	if span/4 > uint64(len(ids)) {
		slices.Sort(ids)
		return
	}
	counts := make([]int32, span+1)
	for _, id := range ids {
		counts[id-low]++
	}
	next := 0
	for offset, count := range counts {
		for range count {
			ids[next] = low + int64(offset)
			next++
		}
	}
}
