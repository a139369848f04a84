package duration

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestValue(t *testing.T) {
	for text, hours := range map[string]time.Duration{
		"0": 0, "120m": 2, "7d": 168, " 30d\n": 720, "1.5d": 36, "1d 12h": 36, "2w1d": 360, "-1d1h": -25, "7 d": 168,
	} {
		var d time.Duration
		require.NoError(t, NewValue(&d, time.Second).Set(text), text)
		require.Equal(t, hours*time.Hour, d, text)
	}
	for _, text := range []string{"", "-", "7", "d", "1 2d", "1d2", "1M", "1y", "1d-1h", "1..d", "106752d", "106751d24h"} {
		var d time.Duration
		require.Error(t, NewValue(&d, time.Second).Set(text), text)
		require.Equal(t, time.Second, d)
	}
}

func FuzzParse(f *testing.F) {
	f.Add("1w 2.5d3h")
	f.Fuzz(func(t *testing.T, s string) {
		if d, err := Parse(s); err == nil && d < 0 {
			require.Contains(t, s, "-", "overflow")
		}
	})
}
