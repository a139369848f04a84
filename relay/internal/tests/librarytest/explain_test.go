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
)

const nextStep = "create it with postrider schema apply --only inbox"

// TestInbox_AMissingTableIsNamedWithTheNextStep: the driver says that it is missing, not how it is made.
func TestInbox_AMissingTableIsNamedWithTheNextStep(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		box, marks := inbox.New(b.dialect, "points", inbox.Options{}), inbox.NewWatermark(b.dialect, "points", inbox.WatermarkOptions{})
		record := inbox.Record{Topic: "orders", EventID: "e-1", Key: []byte("a"), Time: time.Now()}
		nothing := func(context.Context) error { return nil }
		for what, fails := range map[string]func(tx outbox.Tx) error{
			"Check":           func(outbox.Tx) error { return box.Check(t.Context(), b.DB) },
			"Once":            func(tx outbox.Tx) error { _, err := box.Once(t.Context(), tx, "e-1", nothing); return err },
			"Apply":           func(tx outbox.Tx) error { _, err := box.Apply(t.Context(), tx, record, nothing); return err },
			"Take":            func(tx outbox.Tx) error { _, err := box.Take(t.Context(), tx, []inbox.Record{record}); return err },
			"Watermark.Check": func(outbox.Tx) error { return marks.Check(t.Context(), b.DB) },
			"Watermark.Apply": func(tx outbox.Tx) error { _, err := marks.Apply(t.Context(), tx, record, nothing); return err },
			"Prune": func(outbox.Tx) error {
				_, err := box.Prune(t.Context(), b.DB, inbox.PruneOptions{OlderThan: time.Hour})
				return err
			},
		} {
			tx, err := b.BeginTx(t.Context(), nil)
			require.NoError(t, err)
			err = fails(tx)
			_ = tx.Rollback()
			require.ErrorContains(t, err, nextStep, what)
			require.ErrorContains(t, err, "inbox_", what)
		}
		other := inbox.New(b.dialect, "points", inbox.Options{Table: "seen"}).Check(t.Context(), b.DB)
		require.ErrorContains(t, other, "configure the name of the existing table")
	})
}

func TestPgxInbox_AMissingTableIsNamedWithTheNextStep(t *testing.T) {
	t.Parallel()
	on(t, func(t *testing.T, b *base) {
		conn := pgxConn(t, b, pgx.QueryExecModeCacheStatement, url.Values{"search_path": {b.name}})
		box := inboxpgx.New("points", inbox.Options{})
		require.ErrorContains(t, box.Check(t.Context(), conn), nextStep)
		for _, call := range []func(tx pgx.Tx) error{
			func(tx pgx.Tx) error { _, err := box.Once(t.Context(), tx, "e-1", nil); return err },
			func(tx pgx.Tx) error {
				_, err := box.Take(t.Context(), tx, []inbox.Record{{EventID: "e-1"}})
				return err
			},
		} {
			tx, err := conn.Begin(t.Context())
			require.NoError(t, err)
			require.ErrorContains(t, call(tx), nextStep)
			require.NoError(t, tx.Rollback(t.Context()))
		}
	}, outbox.Postgres)
}

// TestInbox_AnotherDatabasesDialectIsSuspected: a syntax error in a statement that is not the user's says little to them.
func TestInbox_AnotherDatabasesDialectIsSuspected(t *testing.T) {
	t.Parallel()
	onEvery(t, func(t *testing.T, b *base) {
		b.apply(t)
		alike := map[outbox.Dialect]outbox.Dialect{outbox.MySQL: outbox.MariaDB, outbox.MariaDB: outbox.MySQL}
		for _, d := range []outbox.Dialect{outbox.Postgres, outbox.MySQL, outbox.MariaDB, outbox.SQLite} {
			err := inbox.New(d, "points", inbox.Options{}).Check(t.Context(), b.DB)
			if d == b.dialect || d == alike[b.dialect] {
				require.NoError(t, err, d)
				continue
			}
			require.ErrorContains(t, err, "the statement is written for "+string(d)+": check that the dialect matches the database")
		}
	})
}
