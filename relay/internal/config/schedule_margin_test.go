package config

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event/schedule"
)

func TestScheduleMargin_IsADurationOrNever(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]time.Duration{"": 0, "60s": 0, "1s": time.Second, "5 m": 5 * time.Minute, "1d": 24 * time.Hour, " Never ": schedule.Never} {
		got, valid := parseScheduleMargin(text)
		require.True(t, valid, text)
		require.Equal(t, want, got, text)
	}
	// Zero and "off" could mean either no margin or no schedules, which are opposites.
	for _, text := range []string{"0", "off", "60", "999ms", "-1s", "9999999w"} {
		_, valid := parseScheduleMargin(text)
		require.False(t, valid, text)
	}
}
