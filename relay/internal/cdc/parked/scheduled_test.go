package parked

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/internal/cdc"
	"github.com/postrider/postrider/relay/internal/db/schedule"
)

func TestDistantAgreesWithTheKeysThatTheTableBlocks(t *testing.T) {
	eachTable(t, func(t *testing.T, table *Table) {
		table.options.Table.Columns.NextRetryAt = "next_retry_at"
		now, tomorrow := time.Now(), time.Now().Add(24*time.Hour)
		var changes []cdc.Change
		for key, e := range map[string]*relay.Event{
			"tomorrow":          {CreatedAt: now, NotBefore: tomorrow},
			"soon":              {CreatedAt: now, NotBefore: now.Add(100 * time.Second)},
			"due during a stop": {CreatedAt: now.Add(-48 * time.Hour), NotBefore: now.Add(-24 * time.Hour)},
			"dated ahead":       {CreatedAt: tomorrow, NotBefore: tomorrow},
			"failed":            {CreatedAt: now, NotBefore: tomorrow, State: relay.StateFailed},
			"dead":              {CreatedAt: now, NotBefore: tomorrow, State: relay.StateDead},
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
			distant, err := table.Distant(t.Context())
			require.NoError(t, err)
			for _, c := range changes {
				require.NotEqual(t, slices.Contains(blocked, *c.Event.Key), distant(c), *c.Event.Key)
			}
			waiting, err := table.WaitingKeys(t.Context(), 100)
			require.NoError(t, err)
			require.ElementsMatch(t, blocked, append(waiting, "plain"))
		}
	})
}
