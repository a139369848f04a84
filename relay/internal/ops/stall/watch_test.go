package stall

import (
	"log/slog"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/config"
	"github.com/postrider/postrider/relay/internal/event"
	"github.com/postrider/postrider/relay/internal/observe/condition"
	"github.com/postrider/postrider/relay/internal/share"
	"github.com/postrider/postrider/relay/internal/store"
	"github.com/postrider/postrider/relay/internal/task"
	"github.com/postrider/postrider/schema"
)

func TestAnOutageAfterSkippedScansIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cfg := t.Context(), config.Default()
		cfg.Database.URL = config.NewSecret("sqlite:" + filepath.Join(t.TempDir(), "shop.db"))
		db, err := store.OpenDatabase(ctx, cfg.StoreURL(), true)
		require.NoError(t, err)
		defer db.Close()
		_, err = schema.Apply(ctx, db, outbox.SQLite)
		require.NoError(t, err)
		_, err = db.ExecContext(ctx, "INSERT INTO outbox_events (event_id, aggregate_type, aggregate_id, event_type, payload) VALUES ('e', 'a', '1', 't', '{}')")
		require.NoError(t, err)
		opened, err := store.Open(ctx, store.NewTarget(&cfg), store.Relay)
		require.NoError(t, err)

		tracker, never := condition.NewTracker(), func() bool { return false }
		var down atomic.Bool
		tracker.Run(func() event.Status {
			return event.Status{Active: true, LastAck: time.Now(), DatabaseTrouble: map[bool]string{true: "unreachable"}[down.Load()]}
		})
		w := &Watcher{Detector: new(Detector), Limit: Limit(&cfg), Queue: opened.Queue(), Condition: tracker, Log: slog.New(slog.DiscardHandler),
			UnreadLog: func() []store.Work { return nil }, Idle: never, StandsBy: never, Shared: new(share.Set)}
		defer task.Background(ctx, w.Run)()
		<-time.After(calmStallInterval + 40*time.Second) // one scan has seen the event, which may have been sent since
		require.NoError(t, opened.Close())
		down.Store(true)
		<-time.After(sharedStallInterval)
		require.Empty(t, tracker.Get().Stalled)
	})
}
