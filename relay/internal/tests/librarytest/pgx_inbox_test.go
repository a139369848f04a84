package librarytest

import (
	"context"
	"net/url"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/inboxpgx"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
)

// pgxTx runs work in one transaction of pgx and commits.
func pgxTx(t *testing.T, conn *pgx.Conn, work func(tx pgx.Tx)) {
	t.Helper()
	tx, err := conn.Begin(t.Context())
	require.NoError(t, err)
	defer func() { _ = tx.Rollback(context.Background()) }()
	work(tx)
	require.NoError(t, tx.Commit(t.Context()))
}

func TestPgxInbox_Take(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t)
		for _, mode := range queryModes {
			conn := pgxConn(t, b, mode, url.Values{"search_path": {b.name}})
			box := inboxpgx.New(mode.String(), inbox.Options{})
			require.NoError(t, box.Check(t.Context(), conn))
			for _, want := range [][]bool{{true, true, false, true}, {false, false, false, false}} {
				pgxTx(t, conn, func(tx pgx.Tx) {
					fresh, err := box.Take(t.Context(), tx, records(`e"1`, `e\2`, `e"1`, "{e,3}"))
					require.NoError(t, err)
					require.Equal(t, want, fresh)
				})
			}
			require.Equal(t, 3, one[int](t, b, "SELECT count(*) FROM inbox_events WHERE consumer_group = $1", mode.String()))
		}
	}, outbox.Postgres)
}

// TestPgxInbox_OtherFences: records from before the horizon, watermarks and business keys by way of pgx.
func TestPgxInbox_OtherFences(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		b.apply(t)
		key := payments(t, b)
		for _, mode := range queryModes {
			conn := pgxConn(t, b, mode, url.Values{"search_path": {b.name}})
			b.exec(t, "INSERT INTO inbox_horizon (consumer_group, horizon) VALUES ('"+mode.String()+"', now() - interval '7 days')")
			box := inboxpgx.New(mode.String(), inbox.Options{})
			mark := inbox.NewWatermark(outbox.Postgres, mode.String(), inbox.WatermarkOptions{})
			pgxTx(t, conn, func(tx pgx.Tx) {
				_, err := box.Apply(t.Context(), tx, inbox.Record{EventID: "old", Time: time.Now().Add(-8 * day)}, nothing)
				require.ErrorIs(t, err, inbox.ErrBeforeHorizon)
				for _, want := range []bool{true, false} {
					fresh, err := box.Apply(t.Context(), tx, inbox.Record{EventID: "new", Time: time.Now().Add(-6 * day)}, nothing)
					require.NoError(t, err)
					require.Equal(t, want, fresh)
					fresh, err = mark.Apply(t.Context(), outboxpgx.Tx(t.Context(), tx), inbox.Record{Key: []byte("k"), Offset: 7}, nothing)
					require.NoError(t, err)
					require.Equal(t, want, fresh)
					fresh, err = key.Apply(t.Context(), outboxpgx.Tx(t.Context(), tx), inbox.Record{}, func(ctx context.Context) error {
						_, err := tx.Exec(ctx, "INSERT INTO payments SELECT count(*), $1, 1 FROM payments", mode.String())
						return err
					})
					require.NoError(t, err)
					require.Equal(t, want, fresh)
				}
			})
		}
	}, outbox.Postgres)
}

func TestPgxInbox_Check(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		conn := pgxConn(t, b, pgx.QueryExecModeCacheStatement, url.Values{"search_path": {b.name}})
		box := inboxpgx.New("inventory", inbox.Options{})
		require.ErrorContains(t, box.Check(t.Context(), conn), "check inbox table inbox_events")
		b.exec(t, "CREATE TABLE inbox_events (consumer_group TEXT, event_id TEXT)")
		require.ErrorIs(t, box.Check(t.Context(), conn), inbox.ErrNoUniqueKey)
		b.exec(t, "ALTER TABLE inbox_events ADD PRIMARY KEY (consumer_group, event_id)")
		require.ErrorContains(t, box.Check(t.Context(), conn), "check table inbox_horizon")
		require.Error(t, inboxpgx.New("", inbox.Options{}).Check(t.Context(), conn))
	}, outbox.Postgres)
}
