package pgscan

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestFetch_LeavesOnlyRowsThatMayOvertakeOneThatCameDueMeanwhile(t *testing.T) {
	t.Parallel()
	planned := time.Unix(1_000, 0)
	for name, c := range map[string]struct {
		due, created time.Duration
		events       int
	}{
		"written after the due time": {time.Second, 2 * time.Second, 0},
		"written before it":          {2 * time.Second, time.Second, 1},
		"from a clock that is ahead": {time.Minute, 2 * time.Minute, 1},
	} {
		row := Row{ID: 11, Kind: KindDue, Event: &event.Event{Row: "11", CreatedAt: planned.Add(c.created)}}
		s := New(&script{t, []Response{{Now: planned.Add(3 * time.Second), Forward: []Row{row}, ForwardEnd: true}}}, Options{TrackDelays: true})
		s.Reset(10, nil)
		s.tracker.delay(5, planned.Add(c.due))
		got, err := s.Fetch(t.Context(), event.Fetch{Limit: 10, MaxBytes: 1 << 20}, planned)
		require.NoError(t, err)
		require.Len(t, got.Events, c.events, name)
		require.Equal(t, c.events == 0, got.More, name)
	}
}
