package engine

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share"
)

func TestSettler_GathersOnlyAFewMarks(t *testing.T) {
	const soon, batchBytes = 5 * time.Millisecond, 1 << 20
	writes := func(n int, change func(*pendingMark)) func(*settler) {
		return func(s *settler) {
			for range n {
				m := pendingMark{event: &tracked{Event: &event.Event{}}, out: event.Outcome{From: event.StateNew, State: event.StateSent}, marked: func() {}}
				change(&m)
				s.push([]pendingMark{m})
			}
		}
	}
	asItIs := func(*pendingMark) {}
	for name, c := range map[string]struct {
		happens func(*settler)
		linger  bool
		want    time.Duration
	}{
		"a few transactions":   {writes(lingerWrites-1, asItIs), true, markLinger},
		"more transactions":    {writes(lingerWrites, asItIs), true, markSpacing},
		"lingering is off":     {writes(1, asItIs), false, markSpacing},
		"without transactions": {writes(1, func(m *pendingMark) { m.marked = nil }), true, markSpacing},
		"a retry":              {writes(1, func(m *pendingMark) { m.out.From = event.StateFailed }), true, markSpacing},
		"a large event":        {writes(1, func(m *pendingMark) { m.event.Payload = make([]byte, batchBytes/2) }), true, markSpacing},
		"many arrive":          {writes(smallMarks, asItIs), true, soon},
		"the relay stops":      {(*settler).end, true, soon},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, began := &settler{maxBatch: 6000, ready: make(chan struct{}, 1)}, time.Now()
				if c.linger {
					s.lingerBytes = batchBytes / 8
				}
				time.AfterFunc(soon, func() { c.happens(s) })
				s.gather(began)
				require.Equal(t, c.want, time.Since(began))
			})
		})
	}
}

func TestMarks_LingerOnlyIfNothingWaitsForThem(t *testing.T) {
	lingers := func(o Options) bool {
		r := unstarted(o)
		r.allowLinger()
		return r.settle[0].spacing() == markLinger
	}
	require.True(t, lingers(Options{}))
	require.False(t, lingers(Options{UntilDrained: true}))
	require.False(t, lingers(Options{PromptMarks: true}))
	require.False(t, lingers(Options{Shared: &share.Set{}}))
}
