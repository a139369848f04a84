package dev

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestFeed_SummarizesOnlyABurst(t *testing.T) {
	t.Parallel()
	var f feed
	second := func(published, failed int) []string {
		for range published {
			f.add(&f.published, func() string { return "sent" })
		}
		for range failed {
			f.add(&f.failed, func() string { return "dead" })
		}
		return f.take(true)
	}
	require.Len(t, second(20, 0), 20)
	require.Equal(t, []string{"sent", "published 80 more"}, second(100, 0)[19:])
	require.Equal(t, []string{"dead", "published 100 more"}, second(100, 1))
	require.Empty(t, second(0, 0))
	require.Equal(t, []string{"sent"}, second(1, 0))
}

func TestLoopback_AcceptsOnlyThisMachine(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{"9192": "127.0.0.1:9192", " LocalHost:1": "127.0.0.1:1", "127.0.0.2:0": "127.0.0.2:0", "[::1]:9": "[::1]:9"} {
		got, err := loopback("--listen", text)
		require.NoError(t, err)
		require.Equal(t, want, got.String())
	}
	for _, text := range []string{":9092", "0.0.0.0:9092", "[::]:9092", "192.0.2.1:9092", "example.com:9092", "localhost", "70000"} {
		_, err := loopback("--listen", text)
		require.ErrorContains(t, err, "must be a loopback address", text)
	}
}
