package backlog

import (
	"math/rand/v2"
	"testing"
)

// TestTracker_NeverAheadOfTheOldest finishes deliveries in any order and compares with what a simple look
// over all of them says.
func TestTracker_NeverAheadOfTheOldest(t *testing.T) {
	t.Parallel()
	r := rand.New(rand.NewPCG(1, 2))
	for range 200 {
		tr := tracker{next: -1}
		var all []*Delivery
		next := int64(r.IntN(100))
		for range 60 {
			if len(all) == 0 || r.IntN(2) == 0 {
				next += 1 + int64(r.IntN(3)) // offsets have gaps
				it := &Delivery{offset: next, cost: 1}
				all = append(all, it)
				tr.add(it)
			} else {
				all[r.IntN(len(all))].finished = true
			}
			tr.settle()
			want := next + 1
			for _, it := range all {
				if !it.finished {
					want = it.offset
					break
				}
			}
			got := tr.Offset()
			// Behind a gap the offset after the last finished one does as well as the next delivery's.
			if got > want || got < all[0].offset {
				t.Fatalf("offset %d, oldest unfinished %d", got, want)
			}
			if done := len(tr.deliveries) == 0; done && got != next+1 {
				t.Fatalf("everything is done up to %d, offset %d", next, got)
			}
		}
	}
}
