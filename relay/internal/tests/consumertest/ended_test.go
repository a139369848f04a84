package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// deadlock makes the transaction lose a real deadlock, and returns the error. InnoDB picks the one that has changed less.
func (w *world) deadlock(ctx context.Context, tx *sql.Tx) error {
	rival, err := w.db.BeginTx(ctx, nil)
	if !assert.NoError(w.t, err) {
		return err
	}
	defer func() { assert.NoError(w.t, rival.Rollback()) }()
	_, err = rival.ExecContext(ctx, "INSERT INTO staging VALUES (0)"+strings.Repeat(", (0)", 100))
	assert.NoError(w.t, err)
	const lock = "UPDATE stock SET n = n + 1 WHERE id = ?"
	_, err = rival.ExecContext(ctx, lock, 2)
	assert.NoError(w.t, err)
	_, err = tx.ExecContext(ctx, lock, 1)
	assert.NoError(w.t, err)
	won := make(chan error)
	go func() {
		_, err := rival.ExecContext(ctx, lock, 1)
		won <- err
	}()
	_, err = tx.ExecContext(ctx, lock, 2)
	assert.ErrorContains(w.t, err, "1213")
	assert.NoError(w.t, <-won)
	return err
}

// Each case is what the handler does in its first call, before it notes its effect. Later calls only note the effect.
func TestConsumer_TransactionThatMySQLEndsInTheHandler(t *testing.T) {
	t.Parallel()
	truncate := func(w *world, ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, "TRUNCATE TABLE staging")
		assert.NoError(w.t, err)
		return err
	}
	truncateAndFail := func(w *world, ctx context.Context, tx *sql.Tx) error {
		return errors.Join(truncate(w, ctx, tx), errors.New("timeout"))
	}
	hideDeadlock := func(w *world, ctx context.Context, tx *sql.Tx) error {
		_ = w.deadlock(ctx, tx)
		return nil
	}
	for name, c := range map[string]struct {
		first         func(*world, context.Context, *sql.Tx) error
		settings      string
		effects, dead int
	}{
		"a failure after a commit is a dead letter":      {first: truncateAndFail, dead: 1},
		"a hidden deadlock is a dead letter":             {first: hideDeadlock, effects: 1, dead: 1},
		"a hidden deadlock without autocommit is too":    {first: hideDeadlock, settings: "?autocommit=0", effects: 1, dead: 1},
		"a handler that commits and succeeds is applied": {first: truncate, effects: 1},
		"a returned deadlock is retried":                 {first: (*world).deadlock, effects: 1},
		"a deadlock under another name is retried": {effects: 1, first: func(w *world, ctx context.Context, tx *sql.Tx) error {
			_ = w.deadlock(ctx, tx)
			return errors.New("internal error")
		}},
		"a lost connection is retried": {effects: 1, first: func(_ *world, ctx context.Context, tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, "KILL CONNECTION_ID()")
			return err
		}},
		"a plain failure is retried": {effects: 1, first: func(*world, context.Context, *sql.Tx) error { return errors.New("timeout") }},
	} {
		onEachMySQL(t, name, func(t *testing.T, w *world) {
			var calls atomic.Int32
			w.produce(w.events(0, 0, 1, "a")...)
			w.start(func(o *consumer.Options) {
				o.DB = w.reopen("mysql", c.settings)
				o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if calls.Add(1) == 1 {
						if err := c.first(w, ctx, tx); err != nil {
							return err
						}
					}
					return w.apply(ctx, tx, e)
				}
			})
			w.await("the offset", func() bool { return w.committed(w.topic, 0) == 1 })
			require.Len(t, w.effects(""), c.effects)
			w.requirePartlyApplied(c.dead)
			require.Empty(t, w.lines("leave its rows open"))
		})
	}

	onEachMySQL(t, "a failure after a commit is held", func(t *testing.T, w *world) {
		w.produce(w.events(0, 0, 1, "a")...)
		w.start(func(o *consumer.Options) {
			o.OnFailure = consumer.Hold
			o.Handler = func(ctx context.Context, tx *sql.Tx, _ consumer.Event) error { return truncateAndFail(w, ctx, tx) }
		})
		w.await("a third attempt", func() bool {
			require.Less(t, w.committed(w.topic, 0), int64(1))
			return len(w.lines("is held", "attempt=3", "partly applied")) > 0
		})
	})

	onEachMySQL(t, "no event of the batch counts as applied", func(t *testing.T, w *world) {
		w.produce(w.events(0, 0, 3, "a", "b", "c")...)
		var size atomic.Int32
		w.start(func(o *consumer.Options) {
			o.Handler, o.BatchHandler = nil, func(ctx context.Context, tx *sql.Tx, events []consumer.Event) error {
				size.Add(int32(len(events)))
				return truncateAndFail(w, ctx, tx)
			}
		})
		w.await("the offset", func() bool { return w.committed(w.topic, 0) == 3 })
		require.EqualValues(t, 3, size.Load(), "each event reaches the handler once")
		w.requirePartlyApplied(3)
	})

	onEachMySQL(t, "a handler that leaves its rows open is applied", func(t *testing.T, w *world) {
		w.produce(w.events(0, 0, 20, "a")...)
		w.start(func(o *consumer.Options) {
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				if err := w.apply(ctx, tx, e); err != nil {
					return err
				}
				rows, err := tx.QueryContext(ctx, "SELECT id FROM stock") //nolint:sqlclosecheck // COMMIT closes them.
				if err == nil && !rows.Next() {
					return rows.Err()
				}
				return err
			}
		})
		w.await("the offset", func() bool { return w.committed(w.topic, 0) == 20 })
		require.Len(t, w.effects(""), 20)
		require.Len(t, w.lines("leave its rows open"), 1)
		require.Empty(t, w.lines("event failed"))
	})
}

func onEachMySQL(t *testing.T, name string, test func(*testing.T, *world)) {
	for _, s := range []server{servers[1], {"mariadb", outbox.MariaDB, "POSTRIDER_TEST_MARIADB"}} {
		t.Run(fmt.Sprint(s.name, "/", name), func(t *testing.T) {
			t.Parallel()
			w := mixed(t, s, 1)
			w.exec("CREATE TABLE staging (n INT)", "CREATE TABLE stock (id INT PRIMARY KEY, n INT)", "INSERT INTO stock VALUES (1, 0), (2, 0)")
			test(t, w)
		})
	}
}

func (w *world) requirePartlyApplied(n int) {
	w.t.Helper()
	dead := w.read(w.group + ".dead")
	require.Len(w.t, dead, n)
	for _, r := range dead {
		require.Equal(w.t, "permanent", header(r, consumer.HeaderClass))
		require.Contains(w.t, header(r, consumer.HeaderReason), "partly applied")
	}
}
