package store

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"
)

func TestParkedQueue_WaitsForASilentReaderFor90Seconds(t *testing.T) {
	for name, stamp := range map[string]int64{"no bookmark": 0, "an old bookmark": 7} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var q parkedQueue
				require.False(t, q.readerIsSilent(stamp))
				time.Sleep(89 * time.Second)
				require.False(t, q.readerIsSilent(stamp))
				time.Sleep(2 * time.Second)
				require.True(t, q.readerIsSilent(stamp))
				require.False(t, q.readerIsSilent(stamp+1), "a new bookmark starts the wait again")
			})
		})
	}
}
