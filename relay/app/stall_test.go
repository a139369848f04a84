package app

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay"
	"github.com/postrider/postrider/relay/api"
	"github.com/postrider/postrider/relay/config"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/schema"
)

func TestAnOutageAfterSkippedScansIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cfg := share.With(t.Context(), new(share.Set)), config.Default()
		cfg.Database.URL = config.NewSecret("sqlite:" + filepath.Join(t.TempDir(), "shop.db"))
		db, err := OpenDatabase(ctx, cfg.StoreURL(), CreateFile)
		require.NoError(t, err)
		defer db.Close()
		_, err = schema.Apply(ctx, db, outbox.SQLite)
		require.NoError(t, err)
		_, err = db.ExecContext(ctx, "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('e', 'a', '1', 't', '{}')")
		require.NoError(t, err)
		opened, err := store.Open(ctx, store.NewTarget(&cfg), store.Relay)
		require.NoError(t, err)

		a := newApp(Options{Config: &cfg}, nil)
		a.server, _ = api.Listen(ctx, api.Off, a.metrics, a.log)
		var down atomic.Bool
		a.server.Follow(func() relay.Status {
			return relay.Status{Active: true, LastAck: time.Now(), DatabaseTrouble: map[bool]string{true: "unreachable"}[down.Load()]}
		}, "")
		defer a.watchStall(ctx, opened.Queue(), nil, newOwnedLanes())()
		<-time.After(calmStallInterval + 40*time.Second) // one scan has seen the event, which may have been sent since
		require.NoError(t, opened.Close())
		down.Store(true)
		<-time.After(sharedStallInterval)
		require.Empty(t, a.server.Status().Stalled)
	})
}
