package txn

import (
	"testing"
)

// TestPoolWatch_TellsOnceOfChurn, and not of the end of a burst.
func TestPoolWatch_TellsOnceOfChurn(t *testing.T) {
	t.Parallel()
	var w churn
	closed, told := int64(0), 0
	ticks := func(n int, each int64) {
		for range n {
			closed += each
			if w.sample(closed) {
				told++
			}
		}
	}
	for range 3 {
		ticks(1, 30) // the handlers of a burst come to rest
		ticks(3, 9)
	}
	ticks(4, 10)
	if told != 0 {
		t.Fatal("told of nothing")
	}
	ticks(1, 10)
	if told != 1 {
		t.Fatal("not told of connections that come and go")
	}
	ticks(20, 100)
	if told != 1 {
		t.Errorf("told %d times", told)
	}
}
