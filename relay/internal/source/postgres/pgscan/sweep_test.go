package pgscan

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestSweep_DoesNotCountRowsThatTheNextReadWouldFind(t *testing.T) {
	t.Parallel()
	for name, e := range map[string]*Scanner{
		"ids out of order":              {opts: Options{Unordered: true}},
		"transactions open at start-up": {startup: &gapGroup{}},
	} {
		e.tracker = newTracker(100)
		e.Recover([]Row{{ID: 7}}, e.View())
		require.True(t, e.tracker.ready.has(7), name)
		require.Zero(t, e.recovered, name)
	}
}

func TestSweep_DoesNotCountAScheduledRowThatWasBroughtForward(t *testing.T) {
	t.Parallel()
	e := &Scanner{tracker: newTracker(100)}
	e.Recover([]Row{{ID: 7, Kind: KindScheduled}, {ID: 8}}, e.View())
	require.True(t, e.tracker.ready.has(7))
	require.EqualValues(t, 1, e.recovered)
}

func TestSweep_IsDiscardedIfTheLanesHaveChanged(t *testing.T) {
	t.Parallel()
	e := &Scanner{tracker: newTracker(100)}
	e.lanes = NewLaneSet(modelLaneCount, []event.OwnLane{{Lane: 0}, {Lane: 1}}, plainKey)
	began := e.View()
	fewer := NewLaneSet(modelLaneCount, []event.OwnLane{{Lane: 0}}, plainKey)
	e.Revoke(fewer)
	e.Recover([]Row{{ID: 7}}, began)
	require.Empty(t, e.tracker.ready)
	require.Zero(t, e.Recovered())
	e.Recover([]Row{{ID: 7}}, e.View())
	require.True(t, e.tracker.ready.has(7))
}
