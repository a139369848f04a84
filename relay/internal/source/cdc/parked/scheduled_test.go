package parked

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/event/schedule"
	"github.com/postrider/postrider/relay/internal/source/cdc"
)

func TestDistantAgreesWithTheKeysThatTheTableBlocks(t *testing.T) {
	eachTable(t, func(t *testing.T, table *Table) {
		table.options.Table.Columns.NextRetryAt = "next_retry_at"
		now, tomorrow := time.Now(), time.Now().Add(24*time.Hour)
		var changes []cdc.Change
		for key, e := range map[string]*event.Event{
			"tomorrow":          {CreatedAt: now, NotBefore: tomorrow},
			"soon":              {CreatedAt: now, NotBefore: now.Add(100 * time.Second)},
			"due during a stop": {CreatedAt: now.Add(-48 * time.Hour), NotBefore: now.Add(-24 * time.Hour)},
			"dated ahead":       {CreatedAt: tomorrow, NotBefore: tomorrow},
			"failed":            {CreatedAt: now, NotBefore: tomorrow, State: event.StateFailed},
			"dead":              {CreatedAt: now, NotBefore: tomorrow, State: event.StateDead},
			"plain":             {CreatedAt: now},
		} {
			e.Key = &key
			changes = append(changes, cdc.Change{Event: e, Written: e.CreatedAt})
		}
		require.NoError(t, table.Park(t.Context(), 1, changes))
		for margin, want := range map[time.Duration]int{0: len(changes) - 1, schedule.Never: len(changes)} {
			table.options.Table.ScheduleMargin, table.ahead.after = margin, 0
			blocked, err := table.BlockedKeys(t.Context(), 100)
			require.NoError(t, err)
			require.Len(t, blocked, want)
			for _, c := range changes {
				require.NotEqual(t, slices.Contains(blocked, *c.Event.Key), table.Distant(c), *c.Event.Key)
			}
			waiting, err := table.WaitingKeys(t.Context(), 100)
			require.NoError(t, err)
			require.ElementsMatch(t, blocked, append(waiting, "plain"))
		}
	})
}

func reminder(now time.Time, delay time.Duration) cdc.Change {
	return cdc.Change{Event: &event.Event{CreatedAt: now, NotBefore: now.Add(delay)}, Written: now}
}

func TestDistantNeedsNoQueryAfterTheOneForBlockedKeys(t *testing.T) {
	eachTable(t, func(t *testing.T, table *Table) {
		keys, err := table.BlockedKeys(t.Context(), 100)
		require.NoError(t, err)
		require.Empty(t, keys)
		pool := table.db
		table.db = nil // Any statement would panic.
		defer func() { table.db = pool }()
		require.True(t, table.Distant(reminder(time.Now(), time.Hour)))
		require.False(t, table.Distant(reminder(time.Now(), 100*time.Second)))
	})
}

func TestDistantAddsTheTimeSinceItsReadingUntilThatIsTooOld(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var table Table
		now := time.Now().Add(-5 * time.Hour) // The relay's clock is wrong.
		require.False(t, table.Distant(reminder(now, 24*time.Hour)), "there is no reading")
		table.clock.Store(&clockReading{database: now, asked: time.Now()})
		require.True(t, table.Distant(reminder(now, 3*time.Minute)))
		time.Sleep(time.Minute)
		require.False(t, table.Distant(reminder(now, 3*time.Minute)))
		require.True(t, table.Distant(reminder(now, 3*time.Minute+time.Second)))
		time.Sleep(time.Minute)
		require.False(t, table.Distant(reminder(now, 24*time.Hour)), "the reading is too old")
	})
}
