package librarytest

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// idOf is a UUID of version 7 from a moment.
func idOf(at time.Time, n int) string {
	ms := fmt.Sprintf("%012x", at.UnixMilli())
	return fmt.Sprintf("%s-%s-7000-8000-%012x", ms[:8], ms[8:], n)
}

// ofDays makes the table that is partitioned by the day of the event, with three days before today.
func ofDays(t *testing.T, b *base) *inbox.Inbox {
	t.Helper()
	b.apply(t).exec(t, inbox.DayTable(b.dialect), "CREATE TABLE effects (n INT)")
	box := inbox.New(b.dialect, "inventory", inbox.DayOptions())
	require.NoError(t, box.Check(t.Context(), b.DB))
	kept, err := box.KeepDays(t.Context(), b.DB, inbox.KeepOptions{OlderThan: 3 * day, Ahead: 2})
	require.NoError(t, err)
	require.Len(t, kept.Created, 6)
	require.Empty(t, kept.Dropped)
	require.Equal(t, kept.Created[0], kept.Horizon.Format(time.DateOnly))
	return box
}

// TestCase_R05_InboxPartitionedByTheEventsDay: partitions by time that keep the promise, for the day is the
// event's own. It is delivered before and after midnight and at once, and forgotten with its day.
func TestCase_R05_InboxPartitionedByTheEventsDay(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		box := ofDays(t, b)
		work := func(tx *sql.Tx) error {
			_, err := tx.ExecContext(t.Context(), "INSERT INTO effects VALUES (1)")
			return err
		}
		midnight := time.Now().UTC().Truncate(day)
		yesterday := idOf(midnight.Add(-time.Millisecond), 1)
		for _, id := range []string{yesterday, idOf(midnight, 1)} {
			for i := range 3 {
				fresh, err := deliver(t.Context(), b.DB, box, inbox.Record{EventID: id, Time: time.Now()}, work)
				require.NoError(t, err)
				require.Equal(t, i == 0, fresh, id)
			}
		}
		require.Equal(t, 2, one[int](t, b, "SELECT count(DISTINCT event_day) FROM inbox_days"))
		var wait sync.WaitGroup
		for range 8 {
			wait.Go(func() {
				_, err := deliver(t.Context(), b.DB, box, inbox.Record{EventID: idOf(midnight.Add(-day), 2)}, work)
				if err != nil && !retriable(err) {
					t.Errorf("deliver: %v", err)
				}
			})
		}
		wait.Wait()
		require.Equal(t, 3, one[int](t, b, "SELECT count(*) FROM effects"))

		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			fresh, err := box.Take(ctx, tx, records(yesterday, idOf(midnight, 3), idOf(midnight.Add(-2*day), 3), yesterday))
			require.NoError(t, err)
			require.Equal(t, []bool{false, true, true, false}, fresh)
			fresh, err = box.Take(ctx, tx, records(idOf(midnight, 4), idOf(midnight.Add(-2*day), 4)))
			require.NoError(t, err)
			require.Equal(t, []bool{true, true}, fresh)
		})

		// Two days go. Their events are refused, the others' are known as before.
		kept, err := box.KeepDays(t.Context(), b.DB, inbox.KeepOptions{OlderThan: 25 * time.Hour, Ahead: 2})
		require.NoError(t, err)
		require.NotEmpty(t, kept.Dropped)
		for _, old := range []string{idOf(midnight.Add(-2*day-time.Millisecond), 9), idOf(midnight.Add(-30*day), 9)} {
			_, err = deliver(t.Context(), b.DB, box, inbox.Record{EventID: old, Time: time.Now()}, work)
			require.ErrorIs(t, err, inbox.ErrBeforeHorizon, "whatever the record's time is")
		}
		points := inbox.New(b.dialect, "points", inbox.DayOptions())
		_, err = deliver(t.Context(), b.DB, points, inbox.Record{EventID: idOf(midnight.Add(-30*day), 9)}, work)
		require.ErrorIs(t, err, inbox.ErrBeforeHorizon, "partitions go for all groups, so does the horizon")
		fresh, err := deliver(t.Context(), b.DB, box, inbox.Record{EventID: yesterday}, work)
		require.NoError(t, err)
		require.False(t, fresh)
		require.Equal(t, 3, one[int](t, b, "SELECT count(*) FROM effects"))
	}, outbox.Postgres, outbox.MySQL, outbox.MariaDB)
}

func TestInbox_KeepDays(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		box := ofDays(t, b)
		later := idOf(time.Now().Add(20*day), 1) // beyond the days that have a partition
		apply := func(id string) bool {
			t.Helper()
			fresh, err := deliver(t.Context(), b.DB, box, inbox.Record{EventID: id}, idle)
			require.NoError(t, err)
			return fresh
		}
		require.True(t, apply(later))
		require.True(t, apply(idOf(time.Now().Add(90*day), 1)))
		options := inbox.KeepOptions{OlderThan: 3 * day, Ahead: 30}
		var wait sync.WaitGroup
		var mu sync.Mutex
		var created []string
		for range 4 {
			wait.Go(func() {
				kept, err := box.KeepDays(t.Context(), b.DB, options)
				if err != nil && !strings.Contains(err.Error(), "another session") {
					t.Errorf("keep days: %v", err)
				}
				mu.Lock()
				defer mu.Unlock()
				created = append(created, kept.Created...)
			})
		}
		wait.Wait()
		require.Len(t, created, 28, "one of them makes them")
		require.False(t, apply(later), "what was noted ahead has moved to its day")
		require.Equal(t, 2, one[int](t, b, "SELECT count(*) FROM inbox_days"))
		kept, err := box.KeepDays(t.Context(), b.DB, options)
		require.NoError(t, err)
		require.Empty(t, append(kept.Created, kept.Dropped...))

		// A reader that does not end: consumers are held up for two seconds at most.
		tx, err := b.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer func() { _ = tx.Rollback() }()
		_, err = tx.Exec("SELECT * FROM inbox_days")
		require.NoError(t, err)
		options.Ahead = 31
		_, err = box.KeepDays(t.Context(), b.DB, options)
		require.Error(t, err)
		require.NoError(t, tx.Rollback())
		kept, err = box.KeepDays(t.Context(), b.DB, options)
		require.NoError(t, err)
		require.Len(t, kept.Created, 1)

		_, err = inbox.New(b.dialect, "inventory", inbox.Options{}).KeepDays(t.Context(), b.DB, options)
		require.ErrorContains(t, err, "DayOptions")
		_, err = box.Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: day})
		require.ErrorContains(t, err, "KeepDays")
		_, err = box.KeepDays(t.Context(), b.DB, inbox.KeepOptions{OlderThan: day, TopicRetention: 7 * day})
		require.ErrorContains(t, err, "inbox rows that are 24h0m0s old are still needed")

		for _, id := range []string{"e-71", "550e8400-e29b-41d4-a716-446655440000", strings.Repeat("x", 36), "ffffffff-ffff-7fff-8fff-ffffffffffff"} {
			_, err = deliver(t.Context(), b.DB, box, inbox.Record{EventID: id}, idle)
			require.ErrorIs(t, err, inbox.ErrEventID, id)
			require.ErrorContains(t, err, "version 7 UUID")
		}
		require.True(t, apply(outbox.NewID()))
	}, outbox.Postgres, outbox.MySQL, outbox.MariaDB)
}

// TestInbox_DayTable_ForeignKeyOfTime: days in the options do not make a key of another column right.
func TestInbox_DayTable_ForeignKeyOfTime(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		wrong := strings.Replace(inbox.DayTable(b.dialect), "PRIMARY KEY (consumer_group, event_id, event_day)",
			"PRIMARY KEY (consumer_group, event_id, event_day, processed_at)", 1)
		b.apply(t).exec(t, wrong)
		err := inbox.New(b.dialect, "inventory", inbox.DayOptions()).Check(t.Context(), b.DB)
		require.ErrorIs(t, err, inbox.ErrNoUniqueKey)
		require.ErrorContains(t, err, "exactly (consumer_group, event_id, event_day)")
	}, outbox.Postgres, outbox.MySQL, outbox.MariaDB)
	err := inbox.New(outbox.SQLite, "inventory", inbox.DayOptions()).Err()
	require.ErrorContains(t, err, "cannot be used on SQLite")
	require.Empty(t, inbox.DayTable(outbox.SQLite))
}

// TestInbox_KeepDays_AfterALongPause: nobody called for years, and all that is noted since is in the partition
// for what comes later.
func TestInbox_KeepDays_AfterALongPause(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t).exec(t, inbox.DayTable(b.dialect))
		if b.dialect == outbox.Postgres {
			b.exec(t, "CREATE TABLE inbox_days_before PARTITION OF inbox_days FOR VALUES FROM (MINVALUE) TO ('2020-01-01')",
				"CREATE TABLE inbox_days_20200101 PARTITION OF inbox_days FOR VALUES FROM ('2020-01-01') TO ('2020-01-02')",
				"CREATE TABLE inbox_days_after PARTITION OF inbox_days FOR VALUES FROM ('2020-01-02') TO (MAXVALUE)")
		} else {
			b.exec(t, "ALTER TABLE inbox_days REORGANIZE PARTITION `after` INTO (PARTITION d20200101 VALUES LESS THAN ('2020-01-02'), "+
				"PARTITION `after` VALUES LESS THAN (MAXVALUE))")
		}
		box := inbox.New(b.dialect, "inventory", inbox.DayOptions())
		id := outbox.NewID()
		for _, want := range []bool{true, false} {
			fresh, err := deliver(t.Context(), b.DB, box, inbox.Record{EventID: id}, idle)
			require.NoError(t, err)
			require.Equal(t, want, fresh)
			kept, err := box.KeepDays(t.Context(), b.DB, inbox.KeepOptions{OlderThan: 3 * day})
			require.NoError(t, err)
			if want {
				require.Equal(t, []string{"2020-01-01"}, kept.Dropped)
				require.Len(t, kept.Created, 11)
			}
		}
	}, outbox.MySQL, outbox.MariaDB, outbox.Postgres)
}
