package logrelay

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

// busyTable has rows of the key "busy" until a time.
type busyTable struct {
	Parked
	until   time.Time
	waiting []string
}

func (b *busyTable) BlockedKeys(context.Context, int) (keys []string, _ error) {
	if time.Now().Before(b.until) {
		keys = []string{"busy"}
	}
	return keys, nil
}

func (b *busyTable) WaitingKeys(context.Context, int) ([]string, error) { return b.waiting, nil }

func TestReaderPausesOnlyForAKeyThatCanLeaveTheParkedTable(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		key            string
		waiting        []string
		marked, paused time.Duration // The second is the sum over a minute.
		blocked        bool
	}{
		"its rows are being sent":     {"busy", nil, 60 * ms, 60 * ms, false},
		"a dead event or a reminder":  {"busy", []string{"busy"}, time.Hour, 0, true},
		"only other keys have events": {"other", nil, time.Hour, 0, true},
		"nobody sends its rows":       {"busy", nil, time.Hour, 6 * 200 * ms, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &session{Relay: New(Options{Parked: &busyTable{until: time.Now().Add(c.marked), waiting: c.waiting}}), term: quietTerm{}}
			require.NoError(t, s.refreshBlocked(t.Context(), nil))
			var paused time.Duration
			for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(10 * ms) {
				began := time.Now()
				require.NoError(t, s.awaitUnparking(t.Context(), []cdc.Change{{Event: &event.Event{Key: &c.key}}}))
				require.LessOrEqual(t, time.Since(began), 200*ms, name)
				paused += time.Since(began)
			}
			require.Equal(t, c.paused, paused, name)
			require.Equal(t, c.blocked, s.blocked.keys["busy"], name)
		})
	}
}
