package keyhold

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/engine"
	"github.com/postrider/postrider/relay/internal/event/markerr"
)

func event(row int, key string) *relay.Event {
	return &relay.Event{Row: relay.RowID(strconv.Itoa(row)), ID: "e" + strconv.Itoa(row), Key: &key, CreatedAt: time.Now().Add(time.Minute)}
}

func TestHolds_KeepAKeyBackUntilItsRowIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Holds
		f := Filter{Holds: &h}
		require.True(t, f.Passes(event(1, "k"), 0))
		require.False(t, f.Passes(event(2, "k"), time.Minute))
		require.False(t, f.Passes(event(3, "k"), 0))
		require.False(t, f.Passes(event(4, "k"), time.Hour))
		require.True(t, f.Passes(event(5, "other"), 0))
		require.Equal(t, markerr.Ahead{Keys: 1, Row: "2", EventID: "e2", Wait: time.Minute}, h.Summary())

		time.Sleep(59 * time.Second)
		require.Equal(t, relay.Fetch{Blocked: []relay.Blocked{{Key: "k"}}}, h.Begin(relay.Fetch{}))
		require.Zero(t, h.Summary(), "a short wait is not worth a warning")
		time.Sleep(time.Second)
		require.Equal(t, relay.Fetch{Reopened: []relay.Blocked{{Key: "k", Head: "2"}}}, h.Begin(relay.Fetch{}))
		require.False(t, h.Has("k"))
	})
}

func TestHolds_DoNotReportAShortDelay(t *testing.T) {
	var h Holds
	delayed := event(1, "k")
	delayed.CreatedAt = time.Now()
	h.Add(delayed, 30*time.Second)
	require.True(t, h.Has("k"))
	require.Zero(t, h.Summary())
}

func TestHolds_EndWhenOlderRowsOfTheKeyComeBack(t *testing.T) {
	t.Parallel()
	older := []relay.Blocked{{Key: "k", Head: "1"}}
	for _, f := range []relay.Fetch{{Blocked: older}, {Reopened: older}} {
		var h Holds
		h.Add(event(2, "k"), time.Hour)
		h.Add(event(3, "other"), time.Hour)
		require.Contains(t, h.Begin(f).Reopened, relay.Blocked{Key: "k", Head: "2"})
		require.Equal(t, []relay.Blocked{{Key: "other"}}, h.Begin(relay.Fetch{}).Blocked)
	}
}

func TestHolds_StopNewEventsAtTheLimitUntilARowIsRepaired(t *testing.T) {
	t.Parallel()
	var h Holds
	for n := range maxKeys - 1 {
		h.Add(event(n, strconv.Itoa(n)), time.Hour)
	}
	require.False(t, h.Begin(relay.Fetch{}).HeadsOnly)
	h.Add(event(maxKeys, "last"), time.Hour)
	require.True(t, h.Begin(relay.Fetch{}).HeadsOnly)
	require.NoError(t, h.Recheck(2, func(rows []relay.RowID) (map[relay.RowID]bool, error) {
		return map[relay.RowID]bool{rows[0]: true}, nil
	}))
	f := h.Begin(relay.Fetch{})
	require.Len(t, f.Reopened, 1)
	require.False(t, f.HeadsOnly)
}
