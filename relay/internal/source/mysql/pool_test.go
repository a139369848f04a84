package mysql

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/share"
)

func TestSharedPool_AnOutboxNeverWorksInAnotherOnesDatabase(t *testing.T) {
	onBoth(t, func(t *testing.T, v flavour) {
		ctx, shared := t.Context(), &share.Set{Connections: 4}
		var stores []*testStore
		for range 2 {
			dsn, _ := v.newDatabase(t, "")
			s, err := openWithDriver(ctx, event.StoreOptions{URL: dsn, Table: ownTable(), Shared: shared})
			require.NoError(t, err)
			t.Cleanup(func() { _ = s.Close() })
			stores = append(stores, s)
		}
		require.Same(t, stores[0].shared, stores[1].shared)
		for turn := range 8 {
			s := stores[turn%2]
			var current string
			require.NoError(t, s.db.QueryRowContext(ctx, "SELECT DATABASE()").Scan(&current))
			require.Equal(t, s.config.DBName, current)
		}
	})
}
