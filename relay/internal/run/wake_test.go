package run

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
)

func TestWakeups_AreCoalescedButNotLost(t *testing.T) {
	for failure, interval := range map[string]time.Duration{"": wakeInterval, "permission denied": failingWakeInterval} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			w := make(wakeups, 1)
			defer task.Background(t.Context(), w.forward(func() { calls.Add(1) }, func() event.Status { return event.Status{DatabaseTrouble: failure} }))()
			for range 100 {
				w.signal()
				synctest.Wait()
				require.EqualValues(t, 1, calls.Load())
			}
			time.Sleep(interval - 1)
			require.EqualValues(t, 1, calls.Load())
			time.Sleep(time.Minute)
			require.EqualValues(t, 2, calls.Load())
		})
	}
}
