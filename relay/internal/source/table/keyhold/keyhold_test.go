package keyhold

import (
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func newEvent(row int, key string) *event.Event {
	return &event.Event{Row: event.RowID(strconv.Itoa(row)), ID: "e" + strconv.Itoa(row), Key: &key, CreatedAt: time.Now().Add(time.Minute)}
}

func TestHolds_KeepAKeyBackUntilItsRowIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var h Holds
		f := Filter{Holds: &h}
		require.True(t, f.Passes(newEvent(1, "k"), 0))
		require.False(t, f.Passes(newEvent(2, "k"), time.Minute))
		require.False(t, f.Passes(newEvent(3, "k"), 0))
		require.False(t, f.Passes(newEvent(4, "k"), time.Hour))
		require.True(t, f.Passes(newEvent(5, "other"), 0))
		require.Equal(t, event.Ahead{Keys: 1, Row: "2", EventID: "e2", Wait: time.Minute}, h.Summary())

		time.Sleep(59 * time.Second)
		require.Equal(t, event.Fetch{Blocked: []event.Blocked{{Key: "k"}}}, h.Begin(event.Fetch{}))
		require.Zero(t, h.Summary(), "a short wait is not worth a warning")
		time.Sleep(time.Second)
		require.Equal(t, event.Fetch{Reopened: []event.Blocked{{Key: "k", Head: "2"}}}, h.Begin(event.Fetch{}))
		require.False(t, h.Has("k"))
	})
}

func TestHolds_DoNotReportAShortDelay(t *testing.T) {
	var h Holds
	delayed := newEvent(1, "k")
	delayed.CreatedAt = time.Now()
	h.Add(delayed, 30*time.Second)
	require.True(t, h.Has("k"))
	require.Zero(t, h.Summary())
}

func TestHolds_EndWhenOlderRowsOfTheKeyComeBack(t *testing.T) {
	t.Parallel()
	older := []event.Blocked{{Key: "k", Head: "1"}}
	for _, f := range []event.Fetch{{Blocked: older}, {Reopened: older}} {
		var h Holds
		h.Add(newEvent(2, "k"), time.Hour)
		h.Add(newEvent(3, "other"), time.Hour)
		require.Contains(t, h.Begin(f).Reopened, event.Blocked{Key: "k", Head: "2"})
		require.Equal(t, []event.Blocked{{Key: "other"}}, h.Begin(event.Fetch{}).Blocked)
	}
}

func TestHolds_StopNewEventsAtTheLimitUntilARowIsRepaired(t *testing.T) {
	t.Parallel()
	var h Holds
	for n := range maxKeys - 1 {
		h.Add(newEvent(n, strconv.Itoa(n)), time.Hour)
	}
	require.False(t, h.Begin(event.Fetch{}).HeadsOnly)
	h.Add(newEvent(maxKeys, "last"), time.Hour)
	require.True(t, h.Begin(event.Fetch{}).HeadsOnly)
	require.NoError(t, h.Recheck(2, func(rows []event.RowID) (map[event.RowID]bool, error) {
		return map[event.RowID]bool{rows[0]: true}, nil
	}))
	f := h.Begin(event.Fetch{})
	require.Len(t, f.Reopened, 1)
	require.False(t, f.HeadsOnly)
}
