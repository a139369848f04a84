package config

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestAdaptivePolling_OnlyWhileTheIntervalIsUnset(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]bool{"relay: {batch: 10}": true, "relay: {poll_interval: 500ms}": false, "relay: {poll_interval: 2s}": false} {
		loaded, err := Load(Options{File: "-", Stdin: strings.NewReader(file), Hostname: "test", Offline: true})
		require.NoError(t, err)
		require.Equal(t, want, loaded.AdaptivePolling(), file)
	}
	c := Default()
	require.True(t, c.AdaptivePolling())
	c.Relay.PollInterval = time.Second
	require.False(t, c.AdaptivePolling())
}
