package logrelay

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/cdc"
)

func TestSession_ScheduledEventsWaitForABacklogWhoseBatchesAreNotFullByCount(t *testing.T) {
	s, few := &session{Relay: New(Options{Batch: 12_000})}, make([]cdc.Change, 100)
	for name, batch := range map[string]cdc.Batch{
		"full by bytes":      {Changes: few, CaughtUp: true, More: true},
		"the server is late": {Changes: few, CaughtUp: true, Behind: true},
		"thousands at once":  {Changes: make([]cdc.Change, 5000), CaughtUp: true},
		"after a start":      {Changes: few},
	} {
		require.False(t, s.keptUp(batch), name)
	}
	require.True(t, s.keptUp(cdc.Batch{Changes: few, CaughtUp: true}), "steady traffic")
}
