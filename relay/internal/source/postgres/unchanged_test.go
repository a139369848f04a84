package postgres

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/relay/internal/event"
	backend "github.com/postrider/postrider/relay/internal/source/db"
	"github.com/postrider/postrider/relay/internal/source/table/sqlstore"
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
		var scan sqlstore.UnknownScan
		admin, queries := new(*st.Store.SQL()), 0
		query := admin.Query
		admin.Query = func(ctx context.Context, sql string, args ...any) ([]backend.Row, error) {
			queries++
			return query(ctx, sql, args...)
		}
		look := func() (found int, low, unknown int64) {
			rows, err := k.candidates(ctx, cursor, nil)
			require.NoError(t, err)
			low, sure := st.lowEnd(ctx)
			require.True(t, sure)
			n, err := scan.Count(ctx, admin)
			require.NoError(t, err)
			return len(rows), low, n.Value
		}
		awaitWrites := func(n string) {
			until(t, "the server's statistics", func() bool {
				exec(t, conn, "SELECT FROM outbox_events") // A session reports only between its statements.
				_, _ = st.chunkUpTo(ctx, cursor, 1)
				return strings.HasPrefix(st.version(ctx), n+"@")
			})
		}
		awaitWrites("4")
		look()
		searched, before := st.searched.Load(), queries
		found, low, unknown := look()
		require.Zero(t, found+int(unknown))
		require.Greater(t, low, int64(1))
		require.Same(t, searched, st.searched.Load(), "the low end was searched again")
		require.Equal(t, before, queries, "the statuses were read again")
		require.Equal(t, st.version(ctx), k.swept)

		exec(t, conn, "UPDATE outbox_events SET status = CASE event_id WHEN 'a' THEN 'NEW' ELSE 'ODD' END")
		awaitWrites("6")
		for range 2 { // A look that has found a row is repeated.
			found, low, unknown = look()
			require.Equal(t, []int64{1, 1, 1}, []int64{int64(found), low, unknown})
		}
	})
}
