package relay

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestPoller_IdlePauseFollowsTrafficAndCost(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		adaptive                   bool
		idle, read, override, want time.Duration
	}{
		"just after an event": {true, 100 * ms, ms, 0, 30 * ms},
		"a little later":      {true, 2 * time.Second, ms, 0, 80 * ms},
		"long idle":           {true, time.Hour, ms, 0, 500 * ms},
		"costly reads":        {true, 100 * ms, 10 * ms, 0, 200 * ms},
		"very costly reads":   {true, 100 * ms, time.Second, 0, 500 * ms},
		"explicit interval":   {false, 100 * ms, ms, 0, 500 * ms},
		"woken by the log":    {true, 100 * ms, ms, 5 * time.Second, 5 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &poller{interval: 500 * ms, adaptive: c.adaptive, pauses: 100, emptyRead: c.read, foundAt: time.Now().Add(-c.idle)}
				p.override.Store(int64(c.override))
				require.Equal(t, c.want, p.nextPause())
			})
		})
	}
}

func TestPoller_CommitsDoNotCutAGatheringPauseShort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &poller{interval: time.Second, wake: make(chan struct{}, 1)}
		for range 100 {
			p.pacer.Observe(1, time.Second)
		}
		rested := func() time.Duration {
			began := time.Now()
			p.measure(began, 1)
			p.waitForNextRead(t.Context())
			return time.Since(began)
		}
		p.wake <- struct{}{}
		require.Equal(t, 20*time.Millisecond, rested())
		p.more = true
		require.Zero(t, rested(), "a backlog is not paced")
	})
}
