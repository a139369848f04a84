package run_test

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestRun_AStandbyIsReportedReadyOnlyIfItCanTakeOver(t *testing.T) {
	t.Parallel()
	old := newRig(t)
	old.kafka("")
	old.cfg["relay.claim"], old.cfg["relay.lanes"] = "single", "4"
	endOld := old.start()
	old.write(1)
	old.until("its work", func() bool { return old.count("SENT") == 1 })
	for lanes, answer := range map[string]string{"4": "[+]started ok", "8": "the two must match"} {
		next := newRig(t)
		next.cfg = maps.Clone(old.cfg)
		next.cfg["relay.claim"], next.cfg["relay.lanes"] = "lanes", lanes
		end := next.start()
		next.until("the checks", func() bool {
			_, body := next.get("/readyz?started&verbose")
			return strings.Contains(body, answer)
		})
		require.Equal(t, lanes == "4", slices.Contains(next.notified(), "READY=1"))
		code, _ := next.get("/readyz")
		require.Equal(t, http.StatusOK, code)
		require.NoError(t, end())
	}
	require.NoError(t, endOld())
}
