package stall

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/store"
)

func TestDetector_CountsFromTheLastProgress(t *testing.T) {
	var d Detector
	observe := func(second int64, work ...store.Work) string {
		return d.Observe(time.Unix(second, 0), 30*time.Second, work, "Kafka is down")
	}
	first, second, log := store.Work{What: "event 1", Age: time.Hour}, store.Work{What: "event 2"}, store.Work{What: "the log", Obstacle: "no standby"}

	require.Empty(t, observe(0, first), "an old backlog is no stall")
	require.Empty(t, observe(30, first))
	require.Equal(t, "no progress on event 1 for 31s: Kafka is down", observe(31, first))
	require.Empty(t, observe(40, second, log))
	require.Equal(t, "no progress on the log for 40s: no standby", observe(80, first, log), "progress elsewhere hides nothing")
	require.Empty(t, observe(81))
	require.Empty(t, observe(200, log))
}
