package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/task"
)

func TestPoller_IdlePauseFollowsTrafficAndCost(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		adaptive                   bool
		idle, read, override, want time.Duration
	}{
		"just after an event": {true, 100 * ms, ms / 10, 0, 5 * ms},
		"ordinary reads":      {true, 100 * ms, ms, 0, 8 * ms},
		"a little later":      {true, 2 * time.Second, ms, 0, 80 * ms},
		"long idle":           {true, time.Hour, ms, 0, 500 * ms},
		"costly reads":        {true, 100 * ms, 10 * ms, 0, 80 * ms},
		"costly and idle":     {true, time.Second, 10 * ms, 0, 200 * ms},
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

func TestPoller_ReadsAgainWhenAFlowIsFree(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		more                bool
		spacing, send, want time.Duration
	}{
		"an ordinary send":    {send: 5 * ms, want: 5 * ms},
		"a very quick send":   {send: ms, want: minPause},
		"a slow destination":  {send: time.Second, want: sendWait},
		"with batch_interval": {spacing: 50 * ms, send: 5 * ms, want: 50 * ms},
		"a backlog":           {more: true, spacing: 50 * ms, send: 5 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := &poller{more: c.more, spacing: c.spacing, wake: make(chan struct{}, 1), sent: make(chan struct{}, 1)}
				task.Signal(p.wake) // Commits do not cut the wait short.
				defer time.AfterFunc(c.send, func() { task.Signal(p.sent) }).Stop()
				began := time.Now()
				p.measure(began, track([]*event.Event{{}}))
				p.waitForSend(t.Context())
				require.Equal(t, c.want, time.Since(began))
			})
		})
	}
}

func TestPoller_ALongIntervalIsReachedInStepsAfterAnAnnouncedEvent(t *testing.T) {
	p := &poller{}
	p.override.Store(int64(5 * time.Second))
	p.woken()
	p.measure(time.Now(), track([]*event.Event{{}}))
	for _, ms := range []int64{500, 1000, 2000, 4000, 5000} {
		require.Equal(t, ms, p.nextPause().Milliseconds())
	}
}

func TestPoller_ReadsBetweenCommitsOnlyWhileEventsComeDue(t *testing.T) {
	p, start := &poller{}, time.Now()
	p.override.Store(int64(500 * time.Millisecond))
	p.measure(start, track([]*event.Event{{NotBefore: start}}))
	pauseAfterCommit := func(at time.Duration) time.Duration {
		p.woken()
		p.measure(start.Add(at), track([]*event.Event{{}}))
		return p.nextPause()
	}
	require.Equal(t, 30*time.Millisecond, pauseAfterCommit(59*time.Second))
	require.Equal(t, 500*time.Millisecond, pauseAfterCommit(61*time.Second))
}
