package e2e

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestSchedule_OnlyAReminderThatIsDueSoonParksItsKeysOtherEvents(t *testing.T) {
	eachUserTable(t, eachReader[3:], func(t *testing.T, u userTable) {
		u.skipUnlessLogOnly()
		u.drain()
		for key, delay := range map[string]time.Duration{"tomorrow": 24 * time.Hour, "soon": 110 * time.Second} {
			u.write(key, key, time.Now(), time.Now().Add(delay))
			u.writeNow("after "+key, key)
		}
		u.drain()
		u.requireOrder(map[string][]string{"tomorrow": {"after tomorrow"}, "soon": {"after soon"}})
		for key, want := range map[string]int{"tomorrow": 1, "soon": 2} {
			var parked int
			require.NoError(t, u.db.QueryRowContext(t.Context(), "SELECT count(*) FROM "+u.table+"_parked WHERE message_key = '"+key+"'").Scan(&parked))
			require.Equal(t, want, parked, key)
		}
	})
}
