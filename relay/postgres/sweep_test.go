package postgres

import (
	"testing"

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
