package engine_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

// A transactional sink leaves a partition out after a timeout, and the relay lets the events that it refuses wait too.
// The two waits must not add up, at whichever point of their cycle the outage ends.
func TestOutage_KeysThatWereRefusedMeanwhileResumeWithinFiveSeconds(t *testing.T) {
	t.Parallel()
	for outage := 12 * time.Second; outage < 17*time.Second; outage += 450 * time.Millisecond {
		t.Run(outage.String(), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := newRig(t, 1)
				r.share(1, true)
				r.sink.Silence = r.silentUntil("", outage)
				ls := r.runAll()
				for i := 0; time.Since(r.start) < outage+4*time.Second; i++ {
					r.commit(fmt.Sprintf("k%d-1", i))
					time.Sleep(200 * time.Millisecond)
				}
				time.Sleep(time.Until(r.start.Add(outage + 5*time.Second)))
				require.Empty(t, r.db.Pending())
				r.end(ls...)
			})
		})
	}
}
