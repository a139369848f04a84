package librarytest

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// claim sends the notes as a transaction of their own, with an effect for each.
func claim(ctx context.Context, db *sql.DB, box *inbox.Inbox, records ...inbox.Record) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()
	for _, s := range box.Claim(records) {
		if _, err := tx.ExecContext(ctx, s.Query, s.Args...); err != nil {
			return err
		}
	}
	return tx.Commit()
}

// TestInbox_Claim holds that what was applied before fails, one event or a set, and that Once and Take see the notes.
func TestInbox_Claim(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		box := inbox.New(b.dialect, "inventory", inbox.Options{})
		require.NoError(t, claim(t.Context(), b.DB, box, records("e-1")...))
		require.Error(t, claim(t.Context(), b.DB, box, records("e-1")...))
		require.NoError(t, claim(t.Context(), b.DB, box, records("e-3", "e-2", `a"b`)...))
		require.Error(t, claim(t.Context(), b.DB, box, records("e-4", "e-2")...))
		require.NoError(t, claim(t.Context(), b.DB, inbox.New(b.dialect, "points", inbox.Options{}), records("e-1")...))
		require.Equal(t, 4, one[int](t, b, "SELECT count(*) FROM inbox_events WHERE consumer_group = 'inventory'"))
		fresh, err := deliver(t.Context(), b.DB, box, records("e-2")[0], idle)
		require.NoError(t, err)
		require.False(t, fresh)

		for name, refused := range map[string][]inbox.Record{
			"none": {}, "empty": records(""), "long": records("f-1", strings.Repeat("x", 256)), "twice": records("f-1", "f-2", "f-1"),
		} {
			require.Nil(t, box.Claim(refused), name)
		}
		require.Nil(t, inbox.New("oracle", "inventory", inbox.Options{}).Claim(records("f-1")))
	})
}

// TestInbox_Claim_Days is the same for the table that is kept by days.
func TestInbox_Claim_Days(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		if b.dialect == outbox.SQLite {
			t.Skip("has no partitions")
		}
		box := ofDays(t, b)
		id, other := idOf(time.Now(), 1), idOf(time.Now(), 2)
		require.NoError(t, claim(t.Context(), b.DB, box, records(id)...))
		require.Error(t, claim(t.Context(), b.DB, box, records(id, other)...))
		require.NoError(t, claim(t.Context(), b.DB, box, records(other)...))
		fresh, err := deliver(t.Context(), b.DB, box, records(id)[0], idle)
		require.NoError(t, err)
		require.False(t, fresh)
	})
}

// TestInbox_Claim_Horizon holds that an event whose note was pruned cannot be claimed, nor one whose note is pruned meanwhile.
func TestInbox_Claim_Horizon(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		box := inbox.New(b.dialect, "inventory", inbox.Options{})
		at := func(id string, age time.Duration) inbox.Record {
			return inbox.Record{EventID: id, Time: time.Now().Add(-age)}
		}
		if b.dialect != outbox.Postgres {
			require.Nil(t, box.Claim([]inbox.Record{at("e-1", time.Minute), at("e-2", time.Hour)}))
			require.Len(t, box.Claim([]inbox.Record{at("e-1", time.Minute), at("e-2", 0)}), 1)
			return
		}
		b.noted(t, "inventory", "old", 3, 8*day)
		tx, err := b.BeginTx(t.Context(), nil)
		require.NoError(t, err)
		defer func() { _ = tx.Rollback() }()
		for _, s := range box.Claim([]inbox.Record{at("old-1", 8*day)}) { // as slowly as can be
			if _, err = tx.ExecContext(t.Context(), s.Query, s.Args...); err != nil {
				break
			}
			_, err := box.Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: 7 * day})
			require.NoError(t, err)
		}
		require.ErrorContains(t, err, "duplicate key")
		require.NoError(t, tx.Rollback())

		_, err = box.Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: 7 * day})
		require.NoError(t, err)
		require.ErrorContains(t, claim(t.Context(), b.DB, box, at("new", 0), at("old-1", 8*day)), "event is from before the horizon of inventory")
		require.NoError(t, claim(t.Context(), b.DB, box, at("new", 0), at("newer", 6*day)))
	})
}
