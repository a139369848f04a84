package backlog

import "testing"

func TestTracker_TruncatedRecordsDoNotAdvanceTheOffset(t *testing.T) {
	order := tracker{next: -1}
	deliveries := []*Delivery{{offset: 2}, {offset: 3}, {offset: 9}, {offset: 4}}
	for _, it := range deliveries[:3] {
		order.add(it)
	}
	order.Rewind(4)
	order.add(deliveries[3])
	for i, want := range []int64{3, 4, 4, 5} {
		deliveries[i].finished = true
		order.settle()
		if got := order.Offset(); got != want {
			t.Errorf("after item %d: offset %d, want %d", i, got, want)
		}
	}
}
