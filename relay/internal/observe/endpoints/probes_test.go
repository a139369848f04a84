package endpoints

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
)

// TestServer_Silence: a loop that does not turn fails liveness, a database that does not answer readiness; a loop that
// rests for as long as relay.poll_interval says fails neither.
func TestServer_Silence(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		silence, interval time.Duration
		ready, live       bool
	}{
		{20 * time.Second, time.Second, true, true},
		{40 * time.Second, time.Second, false, true},
		{3 * time.Minute, time.Second, false, false},
		{time.Hour, time.Hour, true, true},
		{2 * time.Hour, time.Hour, false, false},
	} {
		heard := time.Now().Add(-c.silence)
		now := condition.Condition{Phase: condition.Running, Since: heard.Add(-time.Hour),
			Engine: event.Status{Active: true, LastTick: heard, LastPoll: heard, PollInterval: c.interval}}
		require.Equal(t, c.ready, whyNotReady(now) == nil, "ready after %s with an interval of %s", c.silence, c.interval)
		require.Equal(t, c.live, whyNotLive(now) == nil, "alive after %s with an interval of %s", c.silence, c.interval)
	}
}
