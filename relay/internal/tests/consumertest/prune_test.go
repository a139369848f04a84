package consumertest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

func TestPrune_WorksWithEveryPostgreSQLDriver(t *testing.T) {
	t.Parallel()
	for name, driver := range postgresDrivers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := mixed(t, servers[0], 1)
			w.exec(`INSERT INTO inbox_events SELECT 'g', unnest(ARRAY['NULL', 'kept,kept', '"kept"', '\kept', 'o''clock', '$1', '订单']), now() - interval '2 days'`,
				`INSERT INTO inbox_events VALUES ('g', 'kept', now())`)
			pruned, err := inbox.New(outbox.Postgres, "g", inbox.Options{}).
				Prune(t.Context(), w.reopen(driver, ""), inbox.PruneOptions{OlderThan: 24 * time.Hour, Batch: 3, Pause: -1})
			require.NoError(t, err)
			require.EqualValues(t, 7, pruned.Notes)
			var left string
			require.NoError(t, w.db.QueryRow("SELECT string_agg(event_id, ' ') FROM inbox_events").Scan(&left))
			require.Equal(t, "kept", left)
		})
	}
}
