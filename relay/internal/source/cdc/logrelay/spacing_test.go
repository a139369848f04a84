package logrelay

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/source/cdc"
)

func TestSession_GathersEventsOnlyWhileItIsBehindOrIsToldTo(t *testing.T) {
	const ms = time.Millisecond
	few, full := make([]cdc.Change, 3), make([]cdc.Change, 10)
	for name, c := range map[string]struct {
		batch          cdc.Batch
		interval, want time.Duration
	}{
		"steady traffic":        {cdc.Batch{Changes: few, CaughtUp: true}, 0, 0},
		"batch_interval":        {cdc.Batch{Changes: few, CaughtUp: true}, 20 * ms, 20 * ms},
		"idle":                  {cdc.Batch{CaughtUp: true}, 20 * ms, 0},
		"backlog at the start":  {cdc.Batch{Changes: few}, 0, catchUpSpacing},
		"later backlog":         {cdc.Batch{Changes: few, CaughtUp: true, Behind: true}, 0, catchUpSpacing},
		"full by count":         {cdc.Batch{Changes: full}, 20 * ms, 0},
		"full of large payload": {cdc.Batch{Changes: few, More: true}, 20 * ms, 0},
	} {
		s := &session{Relay: New(Options{Batch: len(full), BatchInterval: c.interval})}
		require.Equal(t, c.want, s.spacingAfter(c.batch), name)
	}
}

func TestSession_WaitsLongerOnlyWhileALargeBacklogLeavesRoomInItsBatches(t *testing.T) {
	s := &session{Relay: New(Options{Batch: 12_000})}
	for events, want := range map[int]time.Duration{300: 50, 1000: 100, 5000: 350, 11_900: 50} {
		batch := cdc.Batch{Changes: make([]cdc.Change, events)}
		require.Equal(t, want*time.Millisecond, s.spacingAfter(batch), events)
		batch.CaughtUp = true
		require.Zero(t, s.spacingAfter(batch), events)
	}
}
