package consumertest

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
)

// The consumer has one handler, and its sessions would wait for a lock for an hour.
func TestConsumer_AFrozenMembersRowHoldsOnlyItsKey(t *testing.T) {
	t.Parallel()
	for _, way := range []string{"single", "batch", "pipeline", "watermark"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			onAll(t, func(t *testing.T, s server) {
				if way != "pipeline" || s.dialect == outbox.Postgres {
					outlastAFrozenMember(t, s, way)
				}
			})
		})
	}
}

func outlastAFrozenMember(t *testing.T, s server, way string) {
	w := mixed(t, s, 1)
	w.produce(w.events(0, 0, 4, "held", "free")...)
	w.rewind(w.topic, 0, 0)
	var fence inbox.Fence = inbox.New(s.dialect, w.group, inbox.Options{})
	if way == "watermark" {
		fence = inbox.NewWatermark(s.dialect, w.group, inbox.WatermarkOptions{})
	}
	frozen, err := w.db.Begin()
	require.NoError(t, err)
	defer frozen.Rollback()
	_, err = fence.Apply(t.Context(), frozen, inbox.Record{EventID: "e-0-0", Topic: w.topic, Key: []byte("held")}, func(context.Context) error { return nil })
	require.NoError(t, err)

	set, show, hour := "SET innodb_lock_wait_timeout = 3600", "@@innodb_lock_wait_timeout", "3600"
	if s.dialect == outbox.Postgres {
		set, show, hour = "SET lock_timeout = '1h'", "current_setting('lock_timeout')", "1h"
	}
	db := s.connect(t, w.dsn)
	t.Cleanup(func() { _ = db.Close() })
	db.SetMaxOpenConns(1)
	_, err = db.Exec(set)
	require.NoError(t, err)
	note := func(e consumer.Event) string {
		return fmt.Sprintf("INSERT INTO effects (event_id, record_key, value) VALUES ('%s', '%s', %s)", e.ID, e.Key, show)
	}
	r := w.start(func(o *consumer.Options) {
		o.DB, o.SlowHandler = db, 1e12
		o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
			_, err := tx.ExecContext(ctx, note(e))
			return err
		}
		switch way {
		case "batch":
			o.Batch = 10
		case "watermark":
			o.Fence = fence
		case "pipeline":
			o.Handler, o.Pipeline = nil, consumerpgx.Pipeline
			o.StatementHandler = func(_ context.Context, e consumer.Event) ([]consumer.Statement, error) {
				return []consumer.Statement{{Query: note(e)}}, nil
			}
		}
	})
	w.await("the other key", func() bool { return len(w.effects("free")) == 2 })
	w.awaitUnready(r, "another member's open transaction holds its inbox row")
	require.Empty(t, w.effects("held"))
	require.NoError(t, frozen.Rollback())
	w.awaitEffects(4)
	require.NoError(t, r.end())
	require.Equal(t, []string{hour, hour, hour, hour}, w.effects(""), "handlers keep the session's timeout")
}

func TestConsumer_InheritedBatchesKeepTheHandlersLockTimeout(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.produce(w.events(0, 0, 6, "a", "b")...)
	w.rewind(w.topic, 0, 0)
	w.exec("INSERT INTO inbox_events (consumer_group, event_id) VALUES ('g', 'e-0-5')")
	w.start(func(o *consumer.Options) {
		o.Batch, o.Handler = 10, executes("INSERT INTO effects (event_id, record_key, value) VALUES ('', '', current_setting('lock_timeout'))")
	})
	w.await("the offset", func() bool { return w.committed(w.topic, 0) == 6 })
	require.Equal(t, []string{"0", "0", "0", "0", "0"}, w.effects(""))
	require.Empty(t, w.lines("level=ERROR"))
}

func TestConsumer_NamesItsFirstEventsOnlyAfterAnEarlierOwner(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	w.produce(w.events(0, 0, 2, "a")...)
	r := w.start(nil)
	w.awaitEffects(2)
	require.NoError(t, r.end())
	require.Empty(t, w.lines("keeps dying"))
	w.produce(w.events(0, 2, 10, "a")...)
	w.rewind(w.topic, 0, 0) // Duplicates run no handler.
	w.start(nil)
	w.awaitEffects(12)
	require.Len(t, w.lines("keeps dying"), 4)
	require.Len(t, w.lines("keeps dying", "event_id=e-0-2 "), 1)
}
