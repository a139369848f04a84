package e2e

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/source/cdc/logrelay"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/tests/clustertest"
	"github.com/postrider/postrider/relay/internal/tests/kafkatest"
)

// Bookmarks are ten seconds apart while events flow. So the last one is written at shutdown, and its checkpoint reaches
// Kafka only if the reader finishes before the flow closes.
func TestLogRelay_SavesItsPositionBeforeItsFlowCloses(t *testing.T) {
	eachLogRelay(t, []string{onPostgres}, func(t *testing.T, r *rig) {
		r.ownTable()
		p := r.start("run")
		p.awaitLog(readingLog)
		for n := 1; n <= 2; n++ {
			r.insert(1, 1)
			r.await("the event", func() bool { return len(r.records()) == n })
		}
		require.Zero(t, p.stop())

		cfg := config.Default()
		cfg.Database.URL = config.NewSecret(r.url)
		parked, err := store.OpenParked(t.Context(), store.NewTarget(&cfg))
		require.NoError(t, err)
		defer parked.Close()
		bookmark, err := logrelay.ReadBookmark(t.Context(), parked)
		require.NoError(t, err)
		raw, err := clustertest.Topic(t, clustertest.Access(t, kafkatest.Properties(r.brokers)), r.name).ReadCheckpoint(t.Context())
		require.NoError(t, err)
		checkpoint, err := logrelay.ParseCheckpoint(raw)
		require.NoError(t, err)
		require.Equal(t, bookmark.Stamp, checkpoint.Stamp)
		require.Equal(t, bookmark.Position, checkpoint.Position)
	})
}
