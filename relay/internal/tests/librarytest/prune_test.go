package librarytest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net/url"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/relay/internal/tests/tier"
)

const day = 24 * time.Hour

// ago is a time before now by the database's clock, as the product's own column has it.
func (b *base) ago(d time.Duration) string {
	switch b.dialect {
	case outbox.Postgres:
		return fmt.Sprintf("clock_timestamp() - interval '%d seconds'", int(d.Seconds()))
	case outbox.SQLite:
		return fmt.Sprintf("strftime('%%Y-%%m-%%dT%%H:%%M:%%fZ', 'now', '-%d seconds')", int(d.Seconds()))
	}
	return fmt.Sprintf("UTC_TIMESTAMP(6) - INTERVAL %d SECOND", int(d.Seconds()))
}

// noted writes notes as they were made some time ago.
func (b *base) noted(t *testing.T, group, prefix string, n int, age time.Duration) {
	t.Helper()
	b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
		ids := make([]string, n)
		for i := range ids {
			ids[i] = fmt.Sprintf("%s-%d", prefix, i)
		}
		_, err := inbox.New(b.dialect, group, inbox.Options{}).Take(ctx, tx, records(ids...))
		require.NoError(t, err)
	})
	b.exec(t, fmt.Sprintf("UPDATE inbox_events SET processed_at = %s WHERE consumer_group = '%s' AND event_id LIKE '%s-%%'", b.ago(age), group, prefix))
}

// deliver hands one record to a fence in a transaction of its own.
func deliver(ctx context.Context, db *sql.DB, fence inbox.Fence, r inbox.Record, work func(tx *sql.Tx) error) (fresh bool, err error) {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return false, err
	}
	defer func() { _ = tx.Rollback() }()
	fresh, err = fence.Apply(ctx, tx, r, func(context.Context) error { return work(tx) })
	if err != nil && !inbox.Refused(err) {
		return false, err
	}
	return fresh, errors.Join(err, tx.Commit())
}

func idle(*sql.Tx) error { return nil }

func TestInbox_Prune(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		box := inbox.New(b.dialect, "inventory", inbox.Options{})
		count := func(where string) int { return one[int](t, b, "SELECT count(*) FROM inbox_events WHERE "+where) }
		b.noted(t, "inventory", "months", 7, 90*day)
		b.noted(t, "inventory", "old", 25, 8*day)
		b.noted(t, "inventory", "recent", 5, 6*day)
		b.noted(t, "inventory", "new", 5, 0)
		b.noted(t, "points", "old", 3, 8*day)

		options := inbox.PruneOptions{OlderThan: 7 * day, TopicRetention: 5 * day, LongestReplay: 2 * day, Batch: 10, Pause: -1, Limit: 12}
		pruned, err := box.Prune(t.Context(), b.DB, options)
		require.NoError(t, err)
		require.EqualValues(t, 12, pruned.Notes)
		require.False(t, pruned.Complete)
		options.Limit = 0
		pruned, err = box.Prune(t.Context(), b.DB, options)
		require.NoError(t, err)
		require.EqualValues(t, 20, pruned.Notes)
		require.True(t, pruned.Complete)
		require.WithinDuration(t, time.Now().Add(-7*day), pruned.Horizon, time.Hour)
		require.Equal(t, 10, count("consumer_group = 'inventory'"))
		require.Equal(t, 3, count("consumer_group = 'points'"), "another group's notes stay")
		pruned, err = box.Prune(t.Context(), b.DB, options)
		require.NoError(t, err)
		require.Zero(t, pruned.Notes)

		// What was forgotten does not pass for new.
		at := func(id string, age time.Duration) inbox.Record {
			return inbox.Record{EventID: id, Topic: "orders", Offset: 71, Time: time.Now().Add(-age)}
		}
		_, err = deliver(t.Context(), b.DB, box, at("old-1", 8*day), idle)
		require.ErrorIs(t, err, inbox.ErrBeforeHorizon)
		require.ErrorContains(t, err, "the record at orders/0 offset 71 is 192h0m0s old")
		require.True(t, inbox.Refused(err))
		require.Zero(t, count("event_id = 'old-1' AND consumer_group = 'inventory'"), "nothing is noted")
		fresh, err := deliver(t.Context(), b.DB, box, at("recent-1", 8*day), idle)
		require.NoError(t, err)
		require.False(t, fresh, "a note that is there decides")
		for id, age := range map[string]time.Duration{"n-1": 0, "n-2": 6 * day} {
			fresh, err = deliver(t.Context(), b.DB, box, at(id, age), idle)
			require.NoError(t, err)
			require.True(t, fresh, id)
		}
		fresh, err = deliver(t.Context(), b.DB, inbox.New(b.dialect, "points", inbox.Options{}), at("older", 8*day), idle)
		require.NoError(t, err)
		require.True(t, fresh, "another group has no horizon")
		lax := inbox.New(b.dialect, "inventory", inbox.Options{ApplyBeforeHorizon: true})
		fresh, err = deliver(t.Context(), b.DB, lax, at("old-2", 8*day), idle)
		require.NoError(t, err)
		require.True(t, fresh)

		tx, err := b.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer func() { _ = tx.Rollback() }()
		_, err = box.Take(t.Context(), tx, []inbox.Record{at("t-1", 0), at("old-3", 9*day), at("t-2", 6*day)})
		require.ErrorIs(t, err, inbox.ErrBeforeHorizon)
		require.NoError(t, tx.Rollback())
		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			fresh, err := box.Take(ctx, tx, []inbox.Record{at("t-1", 0), at("recent-2", 9*day), at("t-2", 6*day)})
			require.NoError(t, err)
			require.Equal(t, []bool{true, false, true}, fresh)
		})
	})
}

// TestInbox_Prune_OneMoment: more notes of one moment than a batch takes.
func TestInbox_Prune_OneMoment(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		b.noted(t, "inventory", "old", 1000, 2*day)
		ctx, stop := context.WithCancel(t.Context())
		stop()
		box := inbox.New(b.dialect, "inventory", inbox.Options{})
		_, err := box.Prune(ctx, b.DB, inbox.PruneOptions{OlderThan: day})
		require.ErrorIs(t, err, context.Canceled)
		pruned, err := box.Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: day, Batch: 300, Pause: time.Microsecond})
		require.NoError(t, err)
		require.EqualValues(t, 1000, pruned.Notes)
		require.True(t, pruned.Complete)
		require.Zero(t, one[int](t, b, "SELECT count(*) FROM inbox_events"))
	})
}

// TestInbox_Prune_WhileOldEventsComeAgain: at no moment of a Prune does an event that was applied pass for new.
func TestInbox_Prune_WhileOldEventsComeAgain(t *testing.T) {
	tier.Full(t)
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		if b.dialect == outbox.SQLite {
			b.DB = b.open(t, url.Values{"_txlock": {"immediate"}})
		}
		b.apply(t).exec(t, "CREATE TABLE effects (n INT)")
		const events = 120
		b.noted(t, "inventory", "old", events, 8*day)
		box := inbox.New(b.dialect, "inventory", inbox.Options{})
		ended := make(chan struct{})
		var wait sync.WaitGroup
		for range 3 {
			wait.Go(func() {
				for last := false; !last; {
					select {
					case <-ended:
						last = true
					default:
					}
					for i := range events {
						r := inbox.Record{EventID: fmt.Sprintf("old-%d", i), Time: time.Now().Add(-8 * day)}
						_, err := deliver(t.Context(), b.DB, box, r, func(tx *sql.Tx) error {
							_, err := tx.ExecContext(t.Context(), "INSERT INTO effects VALUES (1)")
							return err
						})
						if err != nil && !errors.Is(err, inbox.ErrBeforeHorizon) && !retriable(err) {
							t.Errorf("deliver: %v", err)
							return
						}
					}
				}
			})
		}
		var pruned inbox.Pruned
		for !pruned.Complete {
			var err error
			pruned, err = box.Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: 7 * day, Batch: 7, Pause: time.Millisecond})
			if err != nil && !retriable(err) {
				t.Errorf("prune: %v", err)
				break
			}
		}
		close(ended)
		wait.Wait()
		require.Zero(t, one[int](t, b, "SELECT count(*) FROM effects"), "applied a second time")
		require.Zero(t, one[int](t, b, "SELECT count(*) FROM inbox_events"))
	})
}

// TestInbox_Prune_ArticleTable: the table's own clock decides, in the session's time zone.
func TestInbox_Prune_ArticleTable(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t).exec(t, `CREATE TABLE consumed_event (id BIGINT PRIMARY KEY AUTO_INCREMENT, event_id VARCHAR(64) NOT NULL,
			consumer_name VARCHAR(128) NOT NULL, consumed_at DATETIME NOT NULL, UNIQUE KEY uk_event_consumer (event_id, consumer_name))`)
		db := b.open(t, url.Values{"time_zone": {"'-09:00'"}})
		for id, age := range map[string]int{"e-1": 25, "e-2": 23} {
			_, err := db.Exec("INSERT INTO consumed_event (event_id, consumer_name, consumed_at) VALUES (?, 'inventory', NOW() - INTERVAL ? HOUR)", id, age)
			require.NoError(t, err)
		}
		box := inbox.New(b.dialect, "inventory", inbox.ArticleMySQL())
		_, err := box.Prune(t.Context(), db, inbox.PruneOptions{OlderThan: day})
		require.ErrorContains(t, err, "Options.HorizonTable")
		options := inbox.ArticleMySQL()
		options.HorizonTable = "inbox_horizon"
		pruned, err := inbox.New(b.dialect, "inventory", options).Prune(t.Context(), db, inbox.PruneOptions{OlderThan: day})
		require.NoError(t, err)
		require.True(t, pruned.Complete)
		require.Equal(t, "e-2", one[string](t, b, "SELECT event_id FROM consumed_event"))
		require.WithinDuration(t, time.Now().Add(-day), pruned.Horizon, time.Hour, "in UTC")
	}, outbox.MySQL, outbox.MariaDB)
}

func TestInbox_Prune_Refuses(t *testing.T) {
	t.Parallel()
	b := server{"sqlite", outbox.SQLite, ""}.fresh(t).apply(t)
	box := inbox.New(b.dialect, "inventory", inbox.Options{})
	for _, c := range []struct {
		options inbox.PruneOptions
		says    string
	}{
		{inbox.PruneOptions{}, "OlderThan: 0s is less than 1h0m0s"},
		{inbox.PruneOptions{OlderThan: 8 * day, TopicRetention: 7 * day, LongestReplay: 2 * day},
			"inbox rows that are 192h0m0s old are still needed: topic retention is 168h0m0s and replays add 48h0m0s; keep rows for 216h0m0s"},
		{inbox.PruneOptions{OlderThan: 8 * day, TopicRetention: -1}, "has unlimited retention"},
		{inbox.PruneOptions{OlderThan: 8 * day, Batch: -1}, "negative"},
	} {
		pruned, err := box.Prune(t.Context(), b.DB, c.options)
		require.ErrorContains(t, err, c.says)
		require.Zero(t, pruned)
	}
	require.Zero(t, one[int](t, b, "SELECT count(*) FROM inbox_horizon"), "nothing is noted")
	mapped := inbox.New(b.dialect, "inventory", inbox.Options{Set: map[string]string{"processed_at": "datetime('now')"}})
	_, err := mapped.Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: day})
	require.ErrorContains(t, err, "datetime('now')")
	b.exec(t, "DROP TABLE inbox_horizon")
	require.ErrorContains(t, box.Check(t.Context(), b.DB), "postrider schema apply --only inbox")
}
