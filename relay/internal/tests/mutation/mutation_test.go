package mutation

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestRun_OnlyATestFailureCountsAsCaught(t *testing.T) {
	switch os.Getenv("MUTANT") { // set in the child process
	case "passes":
		return
	case "fails":
		t.Fatal("event lost")
	case "panics":
		panic("index out of range")
	case "hangs":
		time.Sleep(time.Hour)
	case "exits":
		os.Exit(1)
	}
	self, err := os.Executable()
	require.NoError(t, err)
	for _, c := range []struct {
		mutant           string
		limit, testLimit time.Duration
		caught           bool
		err              string
	}{
		{"passes", time.Minute, 0, false, ""},
		{"fails", time.Minute, 0, true, ""},
		{"panics", time.Minute, 0, true, ""},
		{"hangs", 50 * time.Millisecond, 0, false, "timed out"},
		{"hangs", time.Minute, 50 * time.Millisecond, false, "timed out"},
		{"exits", time.Minute, 0, false, "without a test failure"},
	} {
		t.Run(c.mutant, func(t *testing.T) {
			_, caught, err := Run(t.Context(), c.limit, []string{"MUTANT=" + c.mutant}, self, "-test.timeout", c.testLimit.String())
			require.Equal(t, c.caught, caught)
			if c.err == "" {
				require.NoError(t, err)
			} else {
				require.ErrorContains(t, err, c.err)
			}
		})
	}
}
