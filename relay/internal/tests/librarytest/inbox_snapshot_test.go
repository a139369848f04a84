package librarytest

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/outbox"
)

// Under MySQL's REPEATABLE READ, the first plain read fixes what all later ones see. That must be the handler's.
func TestInbox_LeavesTheSnapshotToTheHandler(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		if b.dialect == outbox.SQLite {
			t.Skip("SQLite has one writer")
		}
		b.apply(t).exec(t, "CREATE TABLE entries (n INT)")
		box := inbox.New(b.dialect, "g", inbox.Options{})
		_, err := box.Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: day})
		require.NoError(t, err)
		old := func(id string) inbox.Record {
			return inbox.Record{EventID: id, Topic: "t", Key: []byte("k"), Time: time.Now().Add(-time.Hour)}
		}
		b.inTx(t, func(ctx context.Context, tx *sql.Tx) {
			for _, fence := range []inbox.Fence{box, box, inbox.NewWatermark(b.dialect, "g", inbox.WatermarkOptions{})} {
				_, err := fence.Apply(ctx, tx, old("e1"), nothing)
				require.NoError(t, err)
			}
			_, err := box.Take(ctx, tx, []inbox.Record{old("e1"), old("e2")})
			require.NoError(t, err)
			require.NoError(t, outbox.New(b.dialect, outbox.Options{}).Write(ctx, tx, outbox.Event{AggregateType: "A", AggregateID: "1", Type: "T"}))

			b.exec(t, "INSERT INTO entries VALUES (1)")
			var seen int
			require.NoError(t, tx.QueryRowContext(ctx, "SELECT count(*) FROM entries").Scan(&seen))
			require.Equal(t, 1, seen)
		})
	})
}
