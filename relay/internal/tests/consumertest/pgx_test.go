package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/inbox/consumer/consumerpgx"
	"github.com/postrider/postrider/outbox"
	"github.com/postrider/postrider/outbox/outboxpgx"
	"github.com/postrider/postrider/schema"
)

type pgxHandler = func(context.Context, pgx.Tx, consumer.Event) error

func (w *world) pool(settings string) *pgxpool.Pool {
	pool, err := pgxpool.New(context.Background(), w.dsn+settings)
	require.NoError(w.t, err)
	w.t.Cleanup(pool.Close)
	return pool
}

func (w *world) startOnPool(pool *pgxpool.Pool, handle pgxHandler, change func(*consumer.Options)) *running {
	o := w.options(change)
	o.Handler = consumerpgx.Handler(handle)
	return w.run(consumerpgx.New(pool, o))
}

func applyWithPgx(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
	_, err := tx.Exec(ctx, "INSERT INTO effects (event_id, record_key, value) VALUES ($1, $2, $3)", e.ID, string(e.Key), string(e.Payload))
	return err
}

func TestPgxHandler_CommitsItsWorkAndFollowUpsWithTheInboxRow(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"cache_statement", "exec", "simple_protocol"} {
		for _, batch := range []int{1, 10} {
			t.Run(fmt.Sprint(mode, "/", batch), func(t *testing.T) {
				t.Parallel()
				w := mixed(t, servers[0], 1)
				_, err := schema.Layout{Payload: outbox.Bytes}.Apply(t.Context(), w.db, w.dialect, schema.Outbox)
				require.NoError(t, err)
				w.produce(append(w.events(0, 0, 6, "a", "b"), w.events(0, 0, 6, "a", "b")...)...)
				pool, writer := w.pool("&default_query_exec_mode="+mode), outboxpgx.New(outbox.Options{})
				r := w.startOnPool(pool, func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
					nested, err := tx.Begin(ctx)
					err = errors.Join(err, applyWithPgx(ctx, nested, e), nested.Rollback(ctx), applyWithPgx(ctx, tx, e),
						writer.WriteJSON(ctx, tx, billed{No: e.ID}))
					if err == nil && e.ID == "e-0-2" && e.Attempt == 1 {
						return errors.New("fails after its work")
					}
					return err
				}, func(o *consumer.Options) { o.Batch = batch })
				w.await("the end", func() bool { return w.committed(w.topic, 0) == 12 })
				require.Equal(t, []string{"0", "2", "4"}, w.effects("a"))
				require.Equal(t, 6, w.count("SELECT count(*) FROM outbox_events"))
				require.NoError(t, r.end())
				// The stop can cancel a save of the positions, and pgx closes such a connection in the background.
				w.await("the connections", func() bool { return pool.Stat().AcquiredConns() == 0 })
				require.NoError(t, pool.Ping(t.Context()), "the pool is still the service's")
			})
		}
	}
}

func TestPgxHandler_MistakesFailOnlyTheirEvent(t *testing.T) {
	t.Parallel()
	mistakes := map[string]func(context.Context, pgx.Tx){
		"ended the transaction":     func(ctx context.Context, tx pgx.Tx) { _ = tx.Commit(ctx) },
		"leave commit and rollback": func(ctx context.Context, tx pgx.Tx) { _ = tx.Rollback(ctx) },
		"left a result open": func(ctx context.Context, tx pgx.Tx) {
			_, _ = tx.Query(ctx, "SELECT generate_series(1, 10)") //nolint:sqlclosecheck // That is the mistake.
		},
		"did not return its error": func(ctx context.Context, tx pgx.Tx) { _, _ = tx.Exec(ctx, "SELECT 1/0") },
		"panicked":                 func(context.Context, pgx.Tx) { panic("no") },
	}
	w := mixed(t, servers[0], 1)
	for reason := range mistakes {
		w.produce(w.event(0, reason, reason, "wrong"))
	}
	w.produce(w.event(0, "good", "good", "right"))
	var kept pgx.Tx
	r := w.startOnPool(w.pool("&pool_max_conns=1"), func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
		err := applyWithPgx(ctx, tx, e)
		if kept = tx; mistakes[e.ID] != nil {
			mistakes[e.ID](ctx, tx)
		}
		return err
	}, nil)
	w.await("the end", func() bool { return w.committed(w.topic, 0) == int64(len(mistakes)+1) })
	require.NoError(t, r.end())
	require.Equal(t, []string{"right"}, w.effects(""))
	dead := w.read("g.dead")
	require.Len(t, dead, len(mistakes))
	for _, record := range dead {
		require.Contains(t, header(record, consumer.HeaderReason), string(record.Key))
	}
	require.ErrorIs(t, applyWithPgx(t.Context(), kept, consumer.Event{}), pgx.ErrTxClosed)
}

func TestPgxHandler_ThatIgnoresItsContextCannotWriteAfterAStop(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.produce(w.events(0, 0, 1, "a")...)
	entered, resume, late := make(chan struct{}), make(chan struct{}), make(chan error, 1)
	r := w.startOnPool(w.pool(""), func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
		close(entered)
		<-resume
		late <- applyWithPgx(context.WithoutCancel(ctx), tx, e)
		return nil
	}, func(o *consumer.Options) { o.ShutdownTimeout = time.Millisecond })
	<-entered
	r.stop()
	w.start(nil)
	w.awaitEffects(1) // The inbox row's lock is free.
	close(resume)
	require.Error(t, <-late)
	require.Len(t, w.effects(""), 1)
}

func TestPgxHandler_OnAnotherDriverStopsTheConsumer(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.produce(w.events(0, 0, 1, "a")...)
	plain, err := sql.Open("pgx", w.dsn)
	require.NoError(t, err)
	defer plain.Close()
	r := w.start(func(o *consumer.Options) { o.DB, o.Handler = plain, consumerpgx.Handler(applyWithPgx) })
	w.awaitStop(r)
	require.ErrorContains(t, r.err, "consumerpgx.New")
	require.Empty(t, w.read("g.dead"))
}

func TestPgxPool_IsResetWhenItsServerBecomesReadOnly(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	pool := w.pool("&pool_max_conns=1")
	_, err := pool.Exec(t.Context(), "SET default_transaction_read_only = on")
	require.NoError(t, err)
	w.produce(w.events(0, 0, 2, "a")...)
	w.startOnPool(pool, applyWithPgx, nil)
	w.awaitEffects(2)
}

func TestPgxConsumer_OutlastsMoreFailuresThanTheDefaultPolicy(t *testing.T) {
	t.Parallel()
	w := mixed(t, servers[0], 1)
	w.produce(w.events(0, 0, 2, "a")...)
	var calls atomic.Int32
	w.startOnPool(w.pool(""), func(ctx context.Context, tx pgx.Tx, e consumer.Event) error {
		if calls.Add(1) <= 4 {
			return errors.New("another service restarts")
		}
		return applyWithPgx(ctx, tx, e)
	}, func(o *consumer.Options) { o.Retry = consumer.Retry{} })
	w.await("the end", func() bool { return w.committed(w.topic, 0) == 2 })
	require.Equal(t, []string{"0", "1"}, w.effects("a"))
}
