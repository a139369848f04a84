package consumertest

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/postrider/postrider/inbox"
	"github.com/postrider/postrider/inbox/consumer"
	"github.com/postrider/postrider/outbox"
)

// Each case is what the handler does after its effect, in its first call. Later calls only note the effect.
func TestConsumer_TransactionThatTheHandlerEnds(t *testing.T) {
	t.Parallel()
	exec := func(statement string, result error) func(*sql.Tx) error {
		return func(tx *sql.Tx) error { _, _ = tx.Exec(statement); return result }
	}
	failed := errors.New("no credit")
	for name, c := range map[string]struct {
		then                 func(*sql.Tx) error
		calls, effects, dead int
		postgresOnly         bool
	}{
		"a failure after Commit":    {then: func(tx *sql.Tx) error { return errors.Join(tx.Commit(), failed) }, calls: 1, effects: 1, dead: 1},
		"a failure after COMMIT":    {then: exec("COMMIT", failed), calls: 1, effects: 1, dead: 1},
		"a success after ROLLBACK":  {then: exec("ROLLBACK", nil), calls: 1, dead: 1},
		"a success after Commit":    {then: (*sql.Tx).Commit, calls: 1, effects: 1},
		"a success after Rollback":  {then: (*sql.Tx).Rollback, calls: 2, effects: 1},
		"a failure after Rollback":  {then: func(tx *sql.Tx) error { return errors.Join(tx.Rollback(), failed) }, calls: 2, effects: 1},
		"a hidden error":            {then: exec("SELECT 1/0", nil), calls: 2, effects: 1, postgresOnly: true},
		"a savepoint of its own":    {then: exec("SAVEPOINT own", nil), calls: 1, effects: 1},
		"a failure with no mistake": {then: exec("SELECT 1", failed), calls: 2, effects: 1},
	} {
		run := func(t *testing.T, w *world, db *sql.DB) {
			var calls atomic.Int32
			w.produce(w.events(0, 0, 1, "a")...)
			w.start(func(o *consumer.Options) {
				o.DB, o.Handler = db, func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
					if err := w.apply(ctx, tx, e); err != nil || calls.Add(1) > 1 {
						return err
					}
					return c.then(tx)
				}
			})
			w.await("the offset", func() bool { return w.committed(w.topic, 0) == 1 })
			require.Len(t, w.effects(""), c.effects)
			require.EqualValues(t, c.calls, calls.Load())
			if name == "a success after Commit" && w.dialect != outbox.Postgres && w.dialect != outbox.SQLite {
				w.requirePartlyApplied(1) // Its marker has committed too.
			} else {
				w.requirePartlyApplied(c.dead)
			}
		}
		t.Run(name, func(t *testing.T) { onEachPostgresDriver(t, run) })
		if !c.postgresOnly {
			onEachMySQL(t, name, func(t *testing.T, w *world) { run(t, w, w.db) })
			t.Run(name+"/sqlite", func(t *testing.T) { w := small(t, 1); run(t, w, w.db) })
		}
	}
}

// A lost connection stands for a kill: nothing runs between the commit and the next attempt.
func TestConsumer_ImplicitCommitIsFoundByTheNextAttempt(t *testing.T) {
	t.Parallel()
	onEachMySQL(t, "", func(t *testing.T, w *world) {
		events := w.events(0, 0, 2, "a", "b")
		w.produce(events[0], events[1], events[1])
		w.start(func(o *consumer.Options) {
			o.Handler = func(ctx context.Context, tx *sql.Tx, e consumer.Event) error {
				if string(e.Key) != "a" {
					return w.apply(ctx, tx, e)
				}
				_, _ = tx.ExecContext(ctx, "TRUNCATE TABLE staging")
				_, err := tx.ExecContext(ctx, "KILL CONNECTION_ID()")
				return err
			}
		})
		w.await("the offset", func() bool { return w.committed(w.topic, 0) == 3 })
		require.Len(t, w.effects(""), 1)
		w.requirePartlyApplied(1)
		require.Equal(t, 1, w.count("SELECT count(*) FROM inbox_parked"), "only that event has left its marker")
	})
}

func TestOnce_FailsInAGroupThatHasBeenPruned(t *testing.T) {
	t.Parallel()
	w := small(t, 1)
	once := func(group, id string) error {
		return inTransaction(w.db, func(tx *sql.Tx) error {
			_, err := inbox.New(w.dialect, group, inbox.Options{}).Once(t.Context(), tx, id, func(context.Context) error { return nil })
			return err
		})
	}
	require.NoError(t, once("pruned", "kept"))
	_, err := inbox.New(w.dialect, "pruned", inbox.Options{}).Prune(t.Context(), w.db, inbox.PruneOptions{OlderThan: inbox.MinAge})
	require.NoError(t, err)
	err = once("pruned", "unknown")
	require.ErrorIs(t, err, inbox.ErrBeforeHorizon)
	require.Contains(t, fmt.Sprint(err), "call Apply")
	require.NoError(t, once("pruned", "kept"))
	require.NoError(t, once("other", "unknown"))
}
