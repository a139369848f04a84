package postgres

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
)

func TestStore_SettledRowsAreReadAgainOnlyAfterAWrite(t *testing.T) {
	t.Parallel()
	eachServer(t, func(t *testing.T, url string) {
		s := newSpace(t, url, ownDDL())
		st, ctx := s.open(), t.Context()
		s.write("a", "b:l")
		s.settle(st, event.StateSent, s.fetch(st)...)
		s.fetch(st)
		st.keeper.stop()
		k, conn := st.keeper, s.conn()
		k.pause = 0
		cursor := st.scanner.View().Cursor
		look := func() (found int, low int64) {
			rows, err := k.candidates(ctx, cursor, nil)
			require.NoError(t, err)
			low, sure := st.lowEnd(ctx)
			require.True(t, sure)
			return len(rows), low
		}
		awaitWrites := func(n int64) {
			until(t, "the server's statistics", func() bool {
				exec(t, conn, "SELECT FROM outbox_events") // A session reports only between its statements.
				_, _ = st.chunkUpTo(ctx, cursor, 1)
				return st.version(ctx).writes >= n
			})
		}
		awaitWrites(4)
		look()
		swept, searched := k.swept, st.searched.Load()
		found, low := look()
		require.Zero(t, found)
		require.Greater(t, low, int64(1))
		require.Equal(t, swept, k.swept, "another sweep has begun")
		require.Same(t, searched, st.searched.Load(), "the low end was searched again")

		k.swept.at = time.Now().Add(-trustUnchanged)
		look()
		require.WithinDuration(t, time.Now(), k.swept.at, trustUnchanged/2)

		exec(t, conn, "UPDATE outbox_events SET status = 'NEW' WHERE event_id = 'a'")
		awaitWrites(5)
		for range 2 { // A sweep that has found a row is repeated.
			found, low = look()
			require.Equal(t, 1, found)
			require.EqualValues(t, 1, low)
		}
	})
}
