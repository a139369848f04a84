package postgres

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSweep_DoesNotCountRowsThatTheNextReadWouldFind(t *testing.T) {
	t.Parallel()
	for name, e := range map[string]*engine{
		"ids out of order":              {gapless: true},
		"transactions open at start-up": {early: &gapGroup{}},
	} {
		e.tracker = newTracker(100)
		e.sweptUp([]record{{id: 7}}, e.epoch)
		require.True(t, e.tracker.ready.has(7), name)
		require.Zero(t, e.found, name)
	}
}

func TestSweep_DoesNotCountAScheduledRowThatWasBroughtForward(t *testing.T) {
	t.Parallel()
	e := &engine{tracker: newTracker(100)}
	e.tracker.delay(7, time.Now().Add(time.Hour))
	e.sweptUp([]record{{id: 7}, {id: 8}}, e.epoch)
	require.True(t, e.tracker.ready.has(7))
	require.EqualValues(t, 1, e.found)
}
